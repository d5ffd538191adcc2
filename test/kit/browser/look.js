// Says what is wrong with the page as it is laid out now.
(() => {
  const faults = [], width = document.documentElement.clientWidth;
  const show = text => JSON.stringify(text.trim().replace(/\s+/g, ' ').slice(0, 60));
  if (document.documentElement.scrollWidth > width) faults.push(`it scrolls sideways, ${document.documentElement.scrollWidth} px on ${width}`);

  // Each line of text, with where it is.
  const lines = [], texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), range = document.createRange();
  while (texts.nextNode()) {
    const node = texts.currentNode, parent = node.parentElement;
    if (!node.data.trim() || parent.closest('title, style, thead') || !parent.checkVisibility({contentVisibilityAuto: true})) continue;
    range.selectNodeContents(node);
    const frame = parent.closest('svg')?.getBoundingClientRect() ?? {left: 0, right: width, top: -Infinity, bottom: Infinity};
    for (const at of range.getClientRects()) {
      if (at.width < 1) continue;
      if (at.left < frame.left - 1 || at.right > frame.right + 1 || at.top < frame.top - 1 || at.bottom > frame.bottom + 1) faults.push(`${show(node.data)} is cut`);
      lines.push({at, node});
    }
  }
  lines.sort((a, b) => a.at.top - b.at.top);
  for (let i = 0; i < lines.length; i++) {
    const one = lines[i];
    for (let j = i + 1; j < lines.length && lines[j].at.top < one.at.bottom; j++) {
      const other = lines[j];
      const high = Math.min(one.at.bottom, other.at.bottom) - other.at.top;
      const wide = Math.min(one.at.right, other.at.right) - Math.max(one.at.left, other.at.left);
      // Boxes of neighbouring lines may touch, since letters don't fill them.
      if (one.node !== other.node && wide > 1 && high > Math.min(one.at.height, other.at.height) / 2) faults.push(`${show(one.node.data)} and ${show(other.node.data)} overlap`);
    }
  }
  return [...new Set(faults)];
})()
