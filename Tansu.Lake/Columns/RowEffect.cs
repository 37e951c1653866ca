namespace Tansu.Lake.Columns;

/// <summary>The effect of a record on its table.</summary>
public enum RowEffect
{
    /// <summary>The record has become the last row. With upserts, that row replaces the one of its key.</summary>
    Row,

    /// <summary>The record adds no row. With upserts, it deletes the row of its key.</summary>
    Delete,

    /// <summary>The record deletes the rows of the source's table that it names.</summary>
    Truncate,

    /// <summary>The record changes no row, as with a heartbeat or an unreadable change event.</summary>
    None,
}
