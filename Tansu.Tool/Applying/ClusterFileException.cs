namespace Tansu.Tool.Applying;

/// <summary>A file for <c>tansu apply</c> is invalid, or the cluster has rejected one of its entries.</summary>
internal sealed class ClusterFileException(string message) : Exception(message);
