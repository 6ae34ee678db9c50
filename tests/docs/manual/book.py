"""Builds the manual as a web site with mdBook, and checks every link of the result.

    book.py ROOT WORK

The site is written to WORK/site. It has the layout of the repository, and includes each file outside of docs/ that a
page links. So every relative link works unchanged, and the site needs no other server.

docs/SUMMARY.md is the navigation. The pages for contributors stay out of the site. A link to one becomes its text,
followed by the page's path.
"""

import json
import posixpath
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

from check import Repository, Tags, attributes, leaves, resolve

SUMMARY = "docs/SUMMARY.md"
FIRST_PAGE = "docs/README.html"
FOR_CONTRIBUTORS = ("docs/internals/", "CONTRIBUTING.md")
LINK = re.compile(r"\[([^][]*)\]\(([^)#]+)[^)]*\)")


def main() -> None:
    repository, work = Repository(Path(sys.argv[1])), Path(sys.argv[2])
    listed = set(targets(repository, SUMMARY))
    manual = {page for page in repository.pages if page.startswith("docs/") and not page.startswith(FOR_CONTRIBUTORS)}
    if forgotten := sorted(manual - listed - {SUMMARY}):
        sys.exit(f"error: {SUMMARY} does not list {', '.join(forgotten)}")

    book, site = work / "book", work / "site"
    shutil.rmtree(book, ignore_errors=True)
    shutil.copytree(Path(__file__).with_name("site"), book)
    copy_sources(repository, listed, book / "src")
    configure(book)
    build(book)
    for folder, target in [(site, FIRST_PAGE), (site / "docs", posixpath.basename(FIRST_PAGE))]:
        (folder / "index.html").write_text(f'<!DOCTYPE html><meta http-equiv="refresh" content="0; URL={target}">\n')
    if faults := sorted(set(dead_links(site, repository.files))):
        sys.exit("\n".join(faults))
    print(f"The site is in {site.resolve()}")


def targets(repository: Repository, page: str) -> Iterator[str]:
    """The files and folders of the repository that a page links."""
    for _, token in leaves(repository.pages[page]):
        for url in map(urlsplit, attributes(token, "href", "src")):
            if url.path and not url.scheme and not url.netloc:
                yield resolve(posixpath.dirname(page), unquote(url.path))


def copy_sources(repository: Repository, listed: set[str], sources: Path) -> None:
    """Copies the pages and all that they link. A folder becomes a page that lists its files."""
    further: dict[str, str] = {}
    waiting, seen = set(listed), {".", "docs"}
    while waiting:
        path = waiting.pop()
        seen.add(path)
        linked: list[str] = []
        if path in repository.folders:
            linked = sorted(one for one in repository.files | repository.folders if posixpath.dirname(one) == path)
            items = "".join(f"- [{name}]({quote(name)})\n" for name in map(posixpath.basename, linked))
            write(sources / path / "index.md", f"# {path}\n\n{items}".encode())
            further[f"{path}/"] = f"{path}/index.md"
        elif path in repository.files:
            content = (repository.root / path).read_bytes()
            if path in repository.pages:
                content = unlink_contributor_pages(path, content.decode()).encode()
                linked = list(targets(repository, path))
                further |= {} if path in listed else {path: path}
            write(sources / path, content)
        waiting |= {one for one in linked if not one.startswith(FOR_CONTRIBUTORS)} - seen
    navigation = repository.read(SUMMARY).replace("](", "](docs/") + "\n---\n\n- [Files of the repository](files.md)\n"
    items = "".join(f"  - [{title}]({file})\n" for title, file in sorted(further.items()))
    write(sources / "SUMMARY.md", (navigation + items).encode())
    write(sources / "files.md", f"# Files of the repository\n\nThe manual links these files.\n\n{items}".encode())


def unlink_contributor_pages(page: str, text: str) -> str:
    def replace(link: re.Match[str]) -> str:
        target = resolve(posixpath.dirname(page), link[2])
        return f"{link[1]} (`{target}` in the repository)" if target.startswith(FOR_CONTRIBUTORS) else link[0]

    return LINK.sub(replace, text)


def write(file: Path, content: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)


def configure(book: Path) -> None:
    """Limits the search to the manual itself."""
    outside = sorted(path.name for path in (book / "src").iterdir() if path.is_dir() and path.name != "docs")
    lines = ["[output.html.search.chapter]"]
    lines += [
        f"{json.dumps(name)} = {{ enable = false }}" for name in outside if any((book / "src" / name).rglob("*.md"))
    ]
    with (book / "book.toml").open("a") as file:
        file.write("\n".join(lines) + "\n")


def build(book: Path) -> None:
    """A warning fails the build. For example, mdBook warns of text that it takes for an HTML tag, and then hides it."""
    for command in (["mdbook-mermaid", "install"], ["mdbook", "build"]):
        ran = subprocess.run([*command, str(book)], capture_output=True, text=True, check=False)
        if ran.returncode or " WARN " in ran.stderr:
            sys.exit(f"{ran.stderr}error: {command[0]} has found a fault")


def dead_links(site: Path, copied: set[str]) -> Iterator[str]:
    """mdBook names some anchors differently than GitHub does, so the check of the Markdown is not enough."""
    built = {file.relative_to(site).as_posix() for file in site.rglob("*.html")} - copied
    tags = {page: Tags((site / page).read_text()).attributes for page in built}
    anchors = {page: {value for name, value in pairs if name == "id"} for page, pairs in tags.items()}
    links = [
        (page, value) for page, pairs in tags.items() for name, value in pairs if name in ("href", "src") and value
    ]
    for page, link in links:
        url = urlsplit(link)
        if url.scheme or url.netloc:
            continue
        path = resolve(posixpath.dirname(page), unquote(url.path)) if url.path else page
        path = resolve(path, "index.html") if (site / path).is_dir() else path
        if not (site / path).is_file():
            yield f"{page}: the link to {link} leads to no file of the site"
        elif url.fragment and path in anchors and unquote(url.fragment) not in anchors[path]:
            yield f"{page}: the link to {link} leads to no heading of the site"


if __name__ == "__main__":
    main()
