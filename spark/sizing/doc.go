// Package sizing chooses the cores and the heap of Spark executors whose application names none. It is pure
// computation. It also counts the cores that an application may get, from which its driver takes the default
// parallelism (Site.AttainableCores).
//
// With policy=fair, three places take part:
//
//  1. The leader writes the defaults into the properties of a cluster-mode driver, and `hearth spark properties`
//     writes them into a file (package submit). The driver must know the cores, because dynamic allocation divides
//     its tasks by them. Variable records which values are defaults.
//  2. A worker lets its spark-defaults.conf override those values (Defaults.YieldTo).
//  3. A program can still set properties in code, and workers come and go. So the gateway chooses again when the
//     driver registers (Site.Revise), and its choice is final.
//
// Cores that Hearth has chosen are a maximum, so the scheduler may start smaller executors (Site.MakeElastic).
package sizing
