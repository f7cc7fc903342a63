"""The logger of progress and warnings."""

import logging
import sys

log = logging.getLogger("hearth_spark")


class _DefaultHandler(logging.Handler):
    """Prints to stderr while the program has no handler, because Python would then drop all but warnings."""

    def emit(self, record: logging.LogRecord) -> None:
        if log.handlers == [self] and not logging.getLogger().handlers:
            level = "warning: " if record.levelno >= logging.WARNING else ""
            print(f"hearth: {level}{record.getMessage()}", file=sys.stderr, flush=True)


log.addHandler(_DefaultHandler())
if log.level == logging.NOTSET:
    log.setLevel(logging.INFO)
