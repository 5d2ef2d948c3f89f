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
 */
export function enableArrowKeys(
  container: Element,
  members: () => readonly (HTMLElement | SVGElement)[],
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
    const next = all[present + (steps[key] ?? 0)];
    if (next === undefined || next === target) return;
    event.preventDefault();
    for (const member of all) member.tabIndex = member === next ? 0 : -1;
    next.focus();
  });
}
