// The rules by which a writer waits for the clients that it has just answered. See docs/internals/log.md.
namespace Tansu.Domain.Writers

open System

/// Decides for whom the next commit waits, and for how long.
[<RequireQualifiedAccess>]
module Gathering =
    /// The time within which a command counts as a prompt return, and the longest wait for such commands. Zero on a
    /// fast store, where a wait saves less than a timer's error.
    let patience (usualCommit: TimeSpan) =
        if usualCommit.TotalMilliseconds < 10.0 then
            TimeSpan.Zero
        else
            TimeSpan.FromMilliseconds(min 25.0 (usualCommit.TotalMilliseconds / 4.0))

    /// Whether to wait for a client whose last commands were all prompt returns. A client that sends at its own pace
    /// is prompt by chance, one time in four at most.
    let isAwaited (promptInARow: int) = promptInARow >= 5

    /// Whether waiting can put commands into one entry that would otherwise need two. A lone command gains nothing.
    let isWorthwhile (awaited: int) (waiting: int) = awaited > 0 && awaited + waiting > 1
