/** The Explain button, and the explanation of a key's recent requests that it shows. */
import { messageOf } from '../../../core/errors.ts';
import { clockTimeOf, type Explanation } from '../../history/explanation.ts';
import type { ItemRequest } from '../items/item-view.ts';
import type { ViewSource } from '../view.ts';
import { createButton, html } from './dom.ts';

export function createExplanationView(
  source: ViewSource,
  requestOf: () => ItemRequest,
): { button: HTMLButtonElement; view: HTMLElement } {
  const view = html('div', { class: 'explanation', 'aria-live': 'polite' });
  const button = createButton('Explain', async () => {
    const parts = await source
      .call('explain', requestOf())
      .then(partsOf, (error) => [html('p', { role: 'alert' }, messageOf(error))]);
    view.replaceChildren(...parts);
  });
  return { button, view };
}

function partsOf({ requests, conclusions, notes }: Explanation): HTMLElement[] {
  const rows = requests.map(({ atMs, label, result, path, faults }) =>
    html(
      'tr',
      {},
      html('td', {}, clockTimeOf(atMs)),
      html('th', { scope: 'row' }, label),
      html(
        'td',
        {},
        result,
        html('small', {}, path),
        html('small', {}, faults && `while ${faults}`),
      ),
    ),
  );
  return [
    ...conclusions.map(({ text }) => html('p', { class: 'conclusion' }, text)),
    ...notes.map((text) => html('p', {}, text)),
    html('table', {}, ...rows),
  ];
}
