/** The history of the Requests panel. Choosing a request shows its sequence diagram again. */
import type { TraceSpan } from '../../../../simulator.ts';
import type { ClientRequest, ClientResponse } from '../../requests/request-calls.ts';
import { createButton, html } from '../dom.ts';

const ENTRY_COUNT_MAX = 50;

export function createRequestList(draw: (spans: readonly TraceSpan[], client: string) => void) {
  const list = html('ol', { class: 'history', 'aria-label': 'Earlier requests' });
  let chosen: HTMLElement | null = null;
  const choose = (button: HTMLElement | null): void => {
    chosen?.setAttribute('aria-pressed', 'false');
    button?.setAttribute('aria-pressed', 'true');
    chosen = button;
  };
  return {
    list,
    /** Removes the sequence diagram of the chosen request. */
    deselect(): void {
      choose(null);
      draw([], '');
    },
    /** Adds a request, and returns the function that receives its trace. */
    add(
      client: string,
      request: ClientRequest,
      response: ClientResponse,
      isChosen: boolean,
    ): (spans: readonly TraceSpan[]) => void {
      let trace: readonly TraceSpan[] = [];
      const button = createButton(`${client}: ${describe(request, response)}`, () => {
        choose(button);
        draw(trace, client);
      });
      if (isChosen) choose(button);
      list.prepend(html('li', {}, button));
      list.children[ENTRY_COUNT_MAX]?.remove();
      return (spans) => {
        trace = spans;
        if (chosen === button) draw(spans, client);
      };
    },
  };
}

function describe(request: ClientRequest, { error, siblings, version }: ClientResponse): string {
  const { type, key, quorum } = request;
  const setting = quorum === undefined ? '' : ` with ${type === 'read' ? 'R' : 'W'}=${quorum}`;
  const values = request.type === 'write' ? request.value : siblings.join(' | ') || 'no value';
  return `${type} ${key}${setting}: ${error === null ? values : 'failed'}${version && ` (version ${version})`}`;
}
