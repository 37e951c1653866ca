using Microsoft.FSharp.Collections;
using Tansu.Domain;
using Tansu.Domain.Schemas;

namespace Tansu.Engine.Lake;

/// <summary>Applies <see cref="TableSubjects"/> to the records of one commit or preview.</summary>
internal sealed class TableAccess(CatalogLog catalog, Func<SecurityState, AclPolicy> policyOf, TimeSpan timeout)
{
    private TableSubjects? _subjects;
    private bool _isCurrent;

    /// <summary>The policy of a broker without super users, which allows only what ACLs allow.</summary>
    public static AclPolicy DefaultPolicy(SecurityState _) => new(SetModule.Empty<string>(), allowsWithoutAcl: false);

    /// <summary>Whether the table may use a schema that these subjects have.</summary>
    public async ValueTask<bool> MayUseAsync(TableOwner owner, IEnumerable<string> subjects)
    {
        _subjects ??= Read(owner);
        if (!_isCurrent && !_subjects.MayUse(subjects))
        {
            // A dead letter is final, and another broker may have granted the ACL just before the record came.
            await catalog.CatchUpAsync(timeout);
            _subjects = Read(owner);
            _isCurrent = true;
        }

        return _subjects.MayUse(subjects);
    }

    private TableSubjects Read(TableOwner owner)
    {
        var security = catalog.State.Security;
        return new TableSubjects(policyOf(security), security, owner);
    }
}
