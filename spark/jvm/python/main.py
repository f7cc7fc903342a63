"""Runs the program of a cluster-mode driver like `python SCRIPT ARG...`, and makes sure that its failure ends it.

Python waits for all threads and child processes before it exits, even after an exception, so a failed job would stay
RUNNING. No hook tells Python code how the program has ended, which is why this file calls the program.
"""
import os
import sys

# The time for the program's threads and exit handlers to finish after it has failed.
GRACE_SECONDS = 10

# The driver's own directory. The program may change its working directory, or start in another one with --chdir.
OWN_DIR = os.path.dirname(os.path.abspath(__file__))

# launch.NoExceptionFile.
NO_EXCEPTION_FILE = os.path.join(OWN_DIR, ".hearth-no-exception")

# The worker reports this note while the driver runs. FailedThreads.java writes it for a thread of the JVM.
FAILED_THREAD_FILE = os.path.join(OWN_DIR, ".hearth-failed-thread")


def note_failed_threads():
    """Notes a thread that dies of an exception, because the job would look healthy without it."""
    import threading

    report = getattr(threading, "excepthook", None)  # since Python 3.8

    def hook(failure):
        report(failure)
        if failure.exc_type is SystemExit or failure.thread is None:
            return
        import traceback

        try:
            with open(FAILED_THREAD_FILE, "w", encoding="utf-8", errors="replace") as note:
                note.write("the thread %s has died\n" % failure.thread.name)
                traceback.print_exception(failure.exc_type, failure.exc_value, failure.exc_traceback, file=note)
        except OSError:
            pass  # the log still has the error

    threading.excepthook = hook


# CallSite.java reads this file, and relies on the interval.
LINE_FILE = os.path.join(OWN_DIR, ".hearth-python-line")
LINE_SECONDS = 1


def waiting_line():
    """Returns FILE:LINE of the program's call that waits for the JVM, or "" unless there is exactly one such line."""
    lines = set()
    for frame in sys._current_frames().values():
        in_spark = False
        while frame:
            package = str(frame.f_globals.get("__name__")).partition(".")[0]
            if package in ("py4j", "pyspark"):
                in_spark = True
            elif in_spark and package not in ("threading", "socketserver", "contextlib"):  # Spark's own threads
                lines.add("%s:%s" % (os.path.basename(frame.f_code.co_filename), frame.f_lineno))
                break
            frame = frame.f_back
    return lines.pop() if len(lines) == 1 else ""


def record_lines():
    """Lets `hearth why` name the line of a slow stage. PySpark tells the JVM the line of collect(), but not of a write."""
    import _thread
    from time import sleep

    def sample():
        written = ""
        while True:
            sleep(LINE_SECONDS)
            try:
                line = waiting_line()
                if line != written:
                    with open(LINE_FILE, "wb") as record:
                        record.write(os.fsencode(line))
                    written = line
            except Exception:
                pass  # the note then lacks its line

    _thread.start_new_thread(sample, ())  # a program that joins all of threading.enumerate() does not see it


def keep_keys_out_of_log():
    """At DEBUG, Py4J logs each call to the JVM with its arguments, such as a key in builder.config()."""
    import logging

    # A level on the logger "py4j" would also turn on its INFO records for a program that logs only warnings.
    def is_wanted(record):
        return record.levelno > logging.DEBUG or logging.getLogger("py4j").level == logging.DEBUG

    for module in ("clientserver", "java_gateway"):
        logging.getLogger("py4j." + module).addFilter(is_wanted)


def become_main(path):
    """Sets up the interpreter as if it had been started with the script, and returns the script's globals."""
    from importlib.machinery import SourceFileLoader

    main = type(sys)("__main__")
    main.__file__, main.__loader__ = path, SourceFileLoader("__main__", path)
    main.__cached__, main.__builtins__ = None, sys.modules["builtins"]
    sys.modules["_hearth_main"], sys.modules["__main__"] = sys.modules["__main__"], main
    # Python has put this file's directory first, unless the interpreter is a PEX file or PYTHONSAFEPATH is set.
    if sys.path[0] == os.path.dirname(os.path.realpath(__file__)) and not getattr(sys.flags, "safe_path", False):
        sys.path[0] = os.path.dirname(os.path.realpath(path))
    return vars(main)


def exit_soon(code):
    """Exits with the code after the grace, unless Python has exited by then."""
    import threading

    def give_up():
        try:
            sys.stdout.flush()
            print("WARNING: Hearth: the program has failed, so its remaining threads are stopped", file=sys.stderr)
        finally:
            os._exit(code)

    timer = threading.Timer(GRACE_SECONDS, give_up)
    timer.daemon = True
    timer.start()


def mark_no_exception(present, exit_message=""):
    """The file holds the message of sys.exit, which cannot be told from other output in the log."""
    try:
        if present:
            with open(NO_EXCEPTION_FILE, "w", encoding="utf-8", errors="replace") as marker:
                marker.write(exit_message)
        else:
            os.remove(NO_EXCEPTION_FILE)
    except OSError:
        pass  # it only improves the reason for a failure


def run():
    del sys.argv[0]
    path, pid = sys.argv[0], os.getpid()
    if not os.access(path, os.R_OK):
        os.execv(sys.executable, [sys.executable, path])  # for Python's usual error
    keep_keys_out_of_log()
    variables = become_main(path)
    mark_no_exception(True)
    note_failed_threads()
    record_lines()
    try:
        with open(path, "rb") as script:
            code = compile(script.read(), path, "exec", dont_inherit=True)
        exec(code, variables)
    except SystemExit as request:
        if request.code is not None and request.code != 0:
            exit_soon(request.code % 256 if isinstance(request.code, int) else 1)
            if not isinstance(request.code, int) and os.getpid() == pid:
                mark_no_exception(True, str(request.code))
        raise
    except BaseException as error:
        if os.getpid() == pid:  # not in a forked child
            mark_no_exception(False)
        exit_soon(1)
        error.__traceback__ = error.__traceback__.tb_next  # without this file
        sys.last_type, sys.last_value, sys.last_traceback = type(error), error, error.__traceback__
        sys.excepthook(sys.last_type, sys.last_value, sys.last_traceback)
        sys.exit(1)


run()
