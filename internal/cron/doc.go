// Package cron computes the due times of a cron expression in a time zone.
//
// The syntax is that of Vixie cron, with the additions that Kubernetes and Airflow accept: ?, ranges
// that wrap around, L, W and #. When the clocks change, it does what Vixie cron does:
//
//   - A fixed time, such as "30 2 * * *", is due once on both days. If 02:30 does not exist, it is due
//     when the clocks jump, at 03:00. If it exists twice, it is due the first time.
//   - An expression whose minute or hour starts with *, such as "*/15 * * * *", is due whenever the clock
//     shows a matching time. So it keeps its rhythm in real time. One that names a single time of
//     day, such as "0 */24 * * *", is a fixed time.
package cron
