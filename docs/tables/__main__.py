"""Renews the generated tables of all pages, and names each page that has changed."""

from docs.tables.pages import ROOT, pages_with_tables, renew

for page in pages_with_tables():
    committed = page.read_text("utf-8")
    renewed = renew(committed)
    if renewed != committed:
        page.write_text(renewed, "utf-8")
        print(f"renewed {page.relative_to(ROOT)}")
