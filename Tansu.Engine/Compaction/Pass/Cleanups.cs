using Microsoft.FSharp.Core;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>The settings by which a step plans. Reads each topic's only once, so that they stay the same.</summary>
/// <param name="present">Returns the present settings of a topic; none if the topic is unknown.</param>
internal sealed class Cleanups(Func<TopicId, FSharpValueOption<Cleanup>> present)
    : FSharpFunc<TopicId, FSharpValueOption<Cleanup>>
{
    private readonly Dictionary<TopicId, FSharpValueOption<Cleanup>> _planned = [];

    public override FSharpValueOption<Cleanup> Invoke(TopicId topicId) =>
        _planned.TryGetValue(topicId, out var known) ? known : _planned[topicId] = present(topicId);

    /// <summary>Whether a topic's present settings allow all that the planned ones do.</summary>
    public bool StillAllow(TopicId topicId) =>
        Invoke(topicId).TryGet(out var planned) && Protection.allows(planned, present(topicId));
}
