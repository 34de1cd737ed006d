"""The Python package of Wingbeat."""
