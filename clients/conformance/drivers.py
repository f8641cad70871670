"""Drivers that serve one test after another, since starting a runtime takes more processor time than most tests."""

from collections import defaultdict
from pathlib import Path
from typing import Any

from library import Library, kvs_variables

# The drivers of the other languages start within milliseconds.
REUSED = ["java", "python", "typescript"]


class Drivers:
    """All of them append their logs to one file."""

    def __init__(self, log: Path) -> None:
        self.log, self.output = log, log.open("ab")
        self.idle = defaultdict[str, list[Library]](list)
        self.reusable = set[Library]()

    def take(self, language: str, **settings: Any) -> Library:
        # A runtime reads some variables and the name servers only once.
        if language not in REUSED or settings.keys() & {"environment", "wrapper"}:
            return Library(language, log=self.output, **settings)
        library = self.idle[language].pop() if self.idle[language] else Library(language, log=self.output)
        self.reusable.add(library)
        library.reset(variables=kvs_variables(settings))
        return library

    def give_back(self, library: Library) -> None:
        if library in self.reusable and not library.unanswered and library.process.poll() is None:
            library.reset(variables={})
            self.idle[library.language].append(library)
        else:
            library.kill()

    def close(self) -> None:
        for library in self.reusable:
            library.kill()
        self.output.close()
