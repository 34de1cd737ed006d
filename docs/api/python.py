"""Writes the API docs of the Python package to the folder in the first argument."""

import sys
import warnings
from pathlib import Path

import pdoc
import wingbeat

# The package imports this class on first use, but pdoc only sees the names that a module already has.
vars(wingbeat)["AsyncApi"] = wingbeat.AsyncApi

# pdoc only warns if it cannot resolve a name or a type.
warnings.simplefilter("error", UserWarning)
pdoc.render.configure(show_source=False)
pdoc.pdoc("wingbeat", "wingbeat.ai_sdk", "wingbeat.client", "wingbeat.testing", output_directory=Path(sys.argv[1]))
