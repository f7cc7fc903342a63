// Package comet holds what masters and workers know about Apache DataFusion Comet, the native SQL engine that
// --accelerator selects: the pinned release, the property and the labels.
//
// Four places take part, and each can leave out an Optional accelerator or refuse a Required one:
//
//  1. The leader checks that workers can run it (submit.ChooseAccelerator).
//  2. The driver's worker fetches the release, and puts it on the driver's class path (package launch).
//  3. The driver configures Comet when its SparkContext starts, because only then are the program's own properties
//     known (Comet.java). It reports the Outcome in its registration.
//  4. The gateway restricts the executors to workers with the same release. Each of those workers takes Comet's
//     memory out of its executor's heap, so the allocation is the same with and without Comet.
package comet
