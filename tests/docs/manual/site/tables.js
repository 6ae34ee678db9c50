// Gives each cell of a table the heading of its column. On a phone, manual.css shows it before the cell's text.
for (const table of document.querySelectorAll("table")) {
  const headings = [...table.querySelectorAll("th")].map((heading) => heading.textContent);
  for (const cell of table.querySelectorAll("td")) {
    const heading = headings[cell.cellIndex];
    if (heading) cell.dataset.heading = heading;
  }
}
