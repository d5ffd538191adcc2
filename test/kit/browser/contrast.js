// Returns each text whose contrast with its ground is below 4.5:1, the least for small text in WCAG 2.2, 1.4.3.
(() => {
  const parts = colour => (colour.match(/[\d.]+/g) ?? [0, 0, 0, 0]).map(Number);
  const light = colour => {
    const [r, g, b] = parts(colour).map(part => (part /= 255) <= .04045 ? part / 12.92 : ((part + .055) / 1.055) ** 2.4);
    return .2126 * r + .7152 * g + .0722 * b;
  };
  const ground = node => {
    for (; node; node = node.parentElement) {
      const colour = getComputedStyle(node).backgroundColor;
      if (parts(colour)[3] !== 0) return colour;
    }
    return 'rgb(255, 255, 255)';
  };
  const faults = new Set(), texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const node = texts.currentNode, parent = node.parentElement;
    if (!node.data.trim() || parent.closest('title, style, script')) continue;
    const style = getComputedStyle(parent);
    const [dark, bright] = [light(parent.closest('svg') ? style.fill : style.color), light(ground(parent))].sort((a, b) => a - b);
    const contrast = (bright + .05) / (dark + .05);
    if (contrast < 4.5) faults.add(`${JSON.stringify(node.data.trim().slice(0, 60))} is faint: ${contrast.toFixed(1)}:1`);
  }
  return [...faults];
})()
