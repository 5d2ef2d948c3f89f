/**
 * Keyboard navigation with a roving tabindex: a group of elements is a single Tab stop, and the
 * arrow keys move the focus within the group.
 */
const steps: Readonly<Record<string, number>> = {
  ArrowLeft: -1,
  ArrowUp: -1,
  ArrowRight: 1,
  ArrowDown: 1,
};

/**
 * Enables arrow-key navigation in a container. Enter and Space click the focused member if it is an
 * SVG element, which lacks native button behavior.
 *
 * @param members Returns the focusable members in order.
 * @param isGrid Makes the up and down keys move between rows.
 */
export function enableArrowKeys(
  container: Element,
  members: () => readonly (HTMLElement | SVGElement)[],
  { isGrid = false } = {},
): void {
  container.addEventListener('keydown', (event) => {
    const { key, target, shiftKey, ctrlKey, metaKey } = event as KeyboardEvent;
    const all = members();
    const present = all.indexOf(target as HTMLElement);
    if (present === -1) return;
    if (target instanceof SVGElement && (key === 'Enter' || key === ' ')) {
      event.preventDefault();
      target.dispatchEvent(new MouseEvent('click', { bubbles: true, shiftKey, ctrlKey, metaKey }));
      return;
    }
    const step = steps[key] ?? 0;
    const isVertical = isGrid && (key === 'ArrowUp' || key === 'ArrowDown');
    const next = all[isVertical ? indexInNextRow(all, present, step) : present + step];
    if (next === undefined || next === target) return;
    event.preventDefault();
    for (const member of all) member.tabIndex = member === next ? 0 : -1;
    next.focus();
  });
}

/** Returns the index of the nearest member in the row above or below, or `from` if there is none. */
function indexInNextRow(members: readonly Element[], from: number, step: number): number {
  const start = members[from]!.getBoundingClientRect();
  let nearest: { index: number; top: number; distance: number } | null = null;
  for (let index = from + step; members[index] !== undefined; index += step) {
    const { top, left } = members[index]!.getBoundingClientRect();
    if (top === start.top) continue;
    const distance = Math.abs(left - start.left);
    if (nearest !== null && (top !== nearest.top || distance > nearest.distance)) break;
    nearest = { index, top, distance };
  }
  return nearest?.index ?? from;
}
