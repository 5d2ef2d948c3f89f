/**
 * The panel "Faults met": the faults of a served cluster, which a person sets and heals here, and the requests that met them.
 *
 * Invariant: the server is asked only while the panel can be seen.
 */
import { messageOf } from '../../../errors.ts';
import type { FaultOptions, MetFault } from '../../../serve/fault-options.ts';
import { codeOfFaults, type FaultsNews } from '../../faults/fault-calls.ts';
import type { NodeView, ViewSource } from '../../view.ts';
import { createButton, html, setText } from '../dom.ts';
import { plural } from '../format.ts';
import {
  createFieldRow,
  createKeptRows,
  type EnteredFault,
  enteredFaults,
  faultTitles,
  keptFaults,
} from './fault-rows.ts';

const LOOK_MS = 400;

/** @param nodes Returns the nodes as they are now. */
export function createFaultsPanel(
  place: HTMLElement,
  { call }: ViewSource,
  nodes: () => readonly NodeView[],
): void {
  const fields = (Object.keys(enteredFaults) as EnteredFault[]).map(createFieldRow);
  const kept = html('tbody');
  const code = html('code');
  const problem = html('p', { role: 'alert' });
  const requestCount = html('th', { scope: 'col' });
  const { list, update: updateList } = createMetList('met-title');
  let present: FaultOptions = {};
  let known = 0;

  const wanted = (): FaultOptions => {
    const { killed, ...others } = keptFaults(present);
    // Somebody may have started a node again since it was killed on command.
    const dead = killed?.filter((id) => nodes().some((node) => node.id === id && isDown(node)));
    const entered = Object.assign({}, ...fields.map(({ read }) => read())) as FaultOptions;
    return { ...entered, ...others, ...(dead?.length ? { killed: dead } : {}) };
  };
  const preview = () => setText(code, codeOfFaults(wanted()));
  const look = async (): Promise<void> => {
    const news = await call('faultsMet', known);
    ({ present, known } = news);
    for (const { update } of fields) update(news);
    const rows = createKeptRows(news);
    // A person may be reading them, or copying a name.
    const isSame = kept.textContent === rows.map(({ textContent }) => textContent).join('');
    if (!isSame) kept.replaceChildren(...rows);
    setText(requestCount, `Met by, of ${plural(news.requestCount, 'request')}`);
    updateList(news);
    preview();
  };
  const set = async (faults: FaultOptions): Promise<void> => {
    problem.replaceChildren();
    const releases = fields.map(({ hold }) => hold());
    try {
      await call('setFaults', faults, codeOfFaults(faults));
      for (const release of releases) release();
    } catch (error) {
      problem.replaceChildren(messageOf(error));
    }
  };

  const form = html(
    'form',
    {},
    html(
      'table',
      {},
      html(
        'thead',
        {},
        html(
          'tr',
          {},
          html('th', { scope: 'col' }, 'Fault'),
          html('th', { scope: 'col' }, 'Set to'),
          requestCount,
        ),
      ),
      html('tbody', {}, ...fields.map(({ row }) => row)),
      kept,
    ),
    html(
      'div',
      { class: 'buttons' },
      html('button', { title: 'Replaces all faults, also those of links' }, 'Set'),
      createButton('Heal all', () => void set({})),
    ),
    code,
    problem,
  );
  form.addEventListener('input', preview);
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    void set(wanted());
  });
  place.append(form, html('h2', { id: 'met-title' }, 'The last requests that met a fault'), list);
  const follow = async (): Promise<void> => {
    // The page shows elsewhere that the cluster cannot be reached.
    if (!place.hidden && !document.hidden) await look().catch(() => {});
    setTimeout(follow, LOOK_MS);
  };
  void follow();
}

function isDown({ state }: NodeView): boolean {
  return state === 'down';
}

/** Tests are quick, and their log may have milliseconds too. */
const times = new Intl.DateTimeFormat('en-GB', {
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  fractionalSecondDigits: 3,
});

/** The last requests that met a fault, the latest first. Only new ones are drawn, as there may be many each second. */
function createMetList(titleId: string) {
  // With the focus on it the arrows of the keyboard scroll it.
  const list = html('ol', { class: 'met', 'aria-labelledby': titleId, tabindex: 0 });
  return {
    list,
    update({ met, listedCount }: FaultsNews): void {
      list.prepend(...met.map(createItem).reverse());
      while (list.childElementCount > listedCount) list.lastElementChild!.remove();
    },
  };
}

function createItem({ fault, operation, about, timeMs }: MetFault): HTMLElement {
  return html(
    'li',
    {},
    html('time', {}, times.format(timeMs)),
    html('b', {}, faultTitles[fault]),
    html('span', {}, operation),
    html('code', {}, about),
  );
}
