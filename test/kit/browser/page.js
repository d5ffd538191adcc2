// The anchors of the page, where it leads to, whether it has boxes made of letters in place of drawings, and
// what a screen reader can't tell.
({
  anchors: [...document.querySelectorAll('[id]')].map(one => one.id),
  links: [...document.querySelectorAll('a[href], area[href]')].map(one => one.href),
  boxes: /[\u2500-\u257f]{2}|\+-{2,}\+/.test(document.body.textContent),
  untold: [
    ...document.documentElement.lang ? [] : ['it does not say its language'],
    ...[...document.querySelectorAll('h1, h2, h3, h4')].filter((one, i, all) => one.tagName[1] - (all[i - 1]?.tagName[1] ?? 0) > 1)
      .map(one => `the heading ${JSON.stringify(one.textContent.trim())} has none above it`),
    ...[...document.querySelectorAll('th:not([scope])')].map(one => `${JSON.stringify(one.textContent.trim())} heads neither a column nor a row`),
    ...[...document.querySelectorAll('svg')].filter(one => !one.querySelector(':scope > title')).map(() => 'a drawing has no title'),
  ],
})
