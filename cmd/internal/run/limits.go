package run

import "time"

// Limits of one run.
const (
	// MaxFailureCode is the highest exit code that counts failed tasks.
	MaxFailureCode = 101
	// MaxInputBytes limits one input, because the command must fit in one execve argument.
	MaxInputBytes = 128 << 10
	// MaxCombinations bounds the product of several input sources.
	MaxCombinations = 10_000_000
	// MaxSourceInputs limits the inputs per source when several sources must be held in memory.
	MaxSourceInputs = 1_000_000
	// maxJoblogLine leaves room for the command of the largest task.
	maxJoblogLine = 16 << 20
	// maxReadAhead limits how far, with KeepOrder, tasks may run ahead of the next one to print.
	maxReadAhead = 16384
	// maxHeldBytes limits out-of-order output held in memory. The rest goes to temporary files.
	maxHeldBytes = 64 << 20
	// maxTransferInFlight limits the total file bytes of unfinished tasks. One task is always
	// allowed.
	maxTransferInFlight = 128 << 20
	// maxLossNotes limits the messages about lost executors.
	maxLossNotes = 10
	// maxNameBytes is the longest file name on Linux.
	maxNameBytes = 255
)

// Timings of one run.
const (
	// noticeAfter is the delay before explaining why nothing is running, and noticeAgain the time between
	// checks for a new reason.
	noticeAfter = 3 * time.Second
	noticeAgain = 10 * time.Second
	// cancelGrace is how long to wait for cancelled tasks to exit, after their kill grace.
	cancelGrace = 3 * time.Second
	// finishTimeout limits the time spent reporting the application's exit.
	finishTimeout = 15 * time.Second
	// interruptTimeout limits that time after an interrupt.
	interruptTimeout = 3 * time.Second
)

// Exit codes.
const (
	CodeInterrupted = 130
	CodeBrokenPipe  = 141 // what a shell reports for SIGPIPE
	CodeUsage       = 254
	CodeFault       = 255
	// Codes for tasks that did not exit normally follow timeout(1), env(1) and the shell, which
	// adds 128 to the signal number.
	codeTimedOut = 124
	codeNotRun   = 126
	codeSignal   = 128
)
