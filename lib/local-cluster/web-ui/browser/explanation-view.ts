/** The Explain button, and the explanation of a key's recent requests that it shows. */
import { messageOf } from '../../../core/errors.ts';
import { clockTimeOf, type Explanation } from '../../history/explanation.ts';
import type { ItemRequest } from '../items/item-view.ts';
import type { ViewSource } from '../view.ts';
import { createButton, html } from './dom.ts';
import { LatestRequest } from './latest-request.ts';

export interface ExplanationView {
  readonly button: HTMLButtonElement;
  readonly view: HTMLElement;
  /** Removes the explanation, because another key was selected. */
  clear(): void;
  /** Repeats the explanation, if there is one, because the key has had another request. */
  refresh(): void;
}

export function createExplanationView(
  source: ViewSource,
  requestOf: () => ItemRequest,
): ExplanationView {
  const view = html('div', { class: 'explanation', 'aria-live': 'polite' });
  const request = new LatestRequest();
  const explain = (): void =>
    void request.run(
      source.call('explain', requestOf()),
      (explanation) => view.replaceChildren(...partsOf(explanation)),
      (error) => view.replaceChildren(html('p', { role: 'alert' }, messageOf(error))),
    );
  return {
    button: createButton('Explain', explain),
    view,
    clear() {
      request.cancel();
      view.replaceChildren();
    },
    refresh() {
      if (request.isPending || view.hasChildNodes()) explain();
    },
  };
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
