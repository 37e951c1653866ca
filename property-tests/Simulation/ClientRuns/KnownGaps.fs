/// Recognizes the two open bugs after a bucket's rollback, which docs/guarantees.md lists. The cluster then needs an
/// operator, so the run is counted and ends without a verdict.
module internal Tansu.PropertyTests.Simulation.ClientRuns.KnownGaps

open Tansu.PropertyTests.Simulation

/// Watches the requests of a store that a broker is about to open.
let watch (bed: Testbed) (broker: int) (line: Line) =
    let store = bed.Store
    let missesOutage = not store.HasRolledBack && Plan.sleepsInRestore bed.Plan broker

    let endRun (gap: string) =
        if bed.Voided.TrySetResult() then
            bed.Findings.Count $"known gap: {gap}"

    let onWrite key effect =
        if missesOutage && store.FollowsLostEntry key && (store.Bucket.Find key).IsNone then
            endRun "a broker that slept through a rollback appends to the lost history"

        line.Detains key effect

    let onRequest key =
        if store.IsLostUnnoticed key then
            endRun "a rollback loses an upload before its entry is written"

        line.FaultsFor key

    { line with Detains = onWrite; FaultsFor = onRequest }
