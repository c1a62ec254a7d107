"""Settings of the site, for Sphinx. `bash .ci/site` builds it."""

import importlib.metadata

project = "hubex"
release = importlib.metadata.version("hubex")

extensions = ["myst_parser", "docs.sphinx_site"]
myst_heading_anchors = 4  # links name headings as a forge does
highlight_language = "text"
smartquotes = False  # they would turn an option's two hyphens into a dash

html_theme = "furo"
html_title = f"hubex {release}"
html_static_path = ["site.css"]
html_css_files = ["site.css"]
html_copy_source = False
html_show_copyright = False
html_show_search_summary = False  # summaries need a web server; the search does not
html_use_index = False
