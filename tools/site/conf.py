"""Configure Sphinx for `make docs`, which builds a site from the Markdown pages of the repository.

The site uses Sphinx with MyST because MyST parses CommonMark, as GitHub does, and Sphinx's search needs no server.
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))

project = html_title = "Orderwright"
extensions = ["myst_parser", "repository_pages"]
root_doc = "README"
source_suffix = {".md": "markdown"}
include_patterns = [
    "*.md",
    ".github/extending.md",
    "benchmarks/README.md",
    "docs/**",
    "examples/**/README.md",
    "tests/README.md",
]
# Sphinx would search these directories for pages. The first two patterns omit the hidden ones except `.github`.
exclude_patterns = [".[!g]*", ".git", "build", "src", "venv"]

myst_heading_anchors = 6
myst_all_links_external = True  # `repository_pages` resolves and checks the relative links
smartquotes = False  # Sphinx would turn the `--` of an option into a dash
highlight_language = "text"
suppress_warnings = ["misc.highlighting_failure"]  # some examples contain placeholders

html_theme = "furo"
html_static_path = ["diagrams.css"]
html_css_files = ["diagrams.css"]
html_copy_source = False
html_show_copyright = False
html_use_index = False
