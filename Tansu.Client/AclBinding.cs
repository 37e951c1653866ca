namespace Tansu.Client;

/// <summary>An ACL with its resource. Types and operations have the numbers of the protocol.</summary>
internal sealed record AclBinding(
    sbyte ResourceType,
    string ResourceName,
    sbyte PatternType,
    string Principal,
    string Host,
    sbyte Operation,
    sbyte PermissionType);
