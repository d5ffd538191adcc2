// Marks the first and the last word of each row, and each heading with what follows it, so that the printed
// page tells on which sheets they are: Chromium writes the places of anchors that something leads to. Returns
// what is wrong where two marks that belong together are apart.
(() => {
  const pairs = {}, links = document.createElement('p');
  const mark = (node, name, first) => {
    const anchor = document.createElement('span');
    anchor.id = name;
    anchor.textContent = '\u200b';
    first ? node.prepend(anchor) : node.append(anchor);
    const link = document.createElement('a');
    link.href = '#' + name;
    link.textContent = '.';
    links.append(link);
  };
  let count = 0;
  const show = node => JSON.stringify(node.textContent.replace(/\u200b/g, '').trim().replace(/\s+/g, ' ').slice(0, 60));
  const together = (fault, a, b, last) => {
    const name = 'together' + count++;
    pairs[name] = fault;
    mark(a, name + 'a', true);
    mark(b, name + 'b', !last);
  };
  for (const row of document.querySelectorAll('tbody tr')) {
    for (const cell of row.cells) together(`the row ${show(row.cells[0])} is cut`, row.cells[0], cell, true);
  }
  for (const heading of document.querySelectorAll('h2, h3')) {
    let next = heading.nextElementSibling;
    while (next && !['P', 'LI', 'TH', 'CODE', 'H3', 'DT', 'FIGURE'].includes(next.tagName)) next = next.firstElementChild;
    if (next) together(`the heading ${show(heading)} is alone at the end of a sheet`, heading, next);
  }
  for (const drawing of document.querySelectorAll('svg')) {
    const [above, below] = [document.createElement('div'), document.createElement('div')];
    drawing.before(above);
    drawing.after(below);
    for (const one of [above, below]) one.style = 'height: 0; overflow: visible';
    together(`the drawing ${show(drawing.querySelector('title') ?? drawing)} is cut`, above, below);
  }
  document.body.append(links);
  return pairs;
})()
