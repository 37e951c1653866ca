/// The commands that a broker takes while the disk of its directory is full. Decision 0038 has the reasons.
[<RequireQualifiedAccess>]
module Tansu.Domain.FullDisk

/// Whether a command is taken. The markers of transactions are records too, but they end work.
let admits (isReserveUsed: bool) (precedence: Precedence) (hasRecords: bool) =
    precedence >= Precedence.Settings || not (isReserveUsed || hasRecords)
