/**
 * The panel "Faults": the faults of a served cluster, which a person sets and heals here, and the requests that met them.
 *
 * Invariant: the server is asked only while the panel can be seen.
 */
import { messageOf } from '../../../core/errors.ts';
import type { FaultName, FaultOptions, MetFault } from '../../../serve/fault-options.ts';
import { codeOfFaults, type FaultsNews } from '../../faults/fault-calls.ts';
import type { NodeView, ViewSource } from '../../view.ts';
import { createButton, html, setText } from '../dom.ts';
import { formatCount } from '../format.ts';

const LOOK_MS = 400;

/** Faults as a person reads them, in the table and beside a request that met one. */
const faultTitles: Readonly<Record<FaultName, string>> = {
  staleReads: 'Stale read',
  lostAnswers: 'Lost response',
  throttled: 'Throttling',
  partialBatches: 'Partial batch',
  smallPages: 'One-item page',
  conflicts: 'Transaction conflict',
  partialTransactions: 'Partly visible transaction',
  indexLagMs: 'Index lag',
  tableLagMs: 'Table creation lag',
  expiryLagMs: 'TTL expiry lag',
  latencyMs: 'Network latency',
  burstSeconds: 'Throughput exceeded',
  killed: 'Killed nodes',
  cutOff: 'Isolated nodes',
};

const percent = { text: '%', perUnit: 100, max: 100 };
const milliseconds = { text: 'ms', perUnit: 1, max: 60_000 };
const hours = { text: 'h', perUnit: 1 / 3_600_000, max: 168 };

/** Faults that a person sets here, with the units of their fields. */
const enteredFaults = {
  staleReads: percent,
  lostAnswers: percent,
  throttled: percent,
  partialBatches: percent,
  smallPages: percent,
  conflicts: percent,
  partialTransactions: percent,
  indexLagMs: milliseconds,
  tableLagMs: milliseconds,
  expiryLagMs: hours,
  latencyMs: milliseconds,
} as const;

type EnteredFault = keyof typeof enteredFaults;

/** The tooltip of each field. */
const faultDescriptions: Readonly<Record<EnteredFault, string>> = {
  staleReads: 'Percentage of eventually consistent reads that return an outdated value',
  lostAnswers: 'Percentage of writes that are applied but respond with an error',
  throttled: 'Percentage of requests that are rejected with a throttling error',
  partialBatches: 'Percentage of batch items that are returned as unprocessed',
  smallPages: 'Percentage of Query and Scan pages that end after one item although more exist',
  conflicts: 'Percentage of transactions that fail with a conflict',
  partialTransactions: 'Percentage of transactions whose writes become visible at different times',
  indexLagMs: 'Delay until a write appears in a global secondary index',
  tableLagMs: 'Delay until a new table can be used',
  expiryLagMs: 'Time for which expired items remain readable',
  latencyMs: 'Latency of each message between nodes',
};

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
    setText(requestCount, `Requests affected (of ${formatCount(news.requestCount)})`);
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
          html('th', { scope: 'col' }, 'Setting'),
          requestCount,
        ),
      ),
      html('tbody', {}, ...fields.map(({ row }) => row)),
      kept,
    ),
    html(
      'div',
      { class: 'buttons' },
      html(
        'button',
        { title: 'Replace all faults, including network faults, with these settings' },
        'Apply',
      ),
      createButton('Clear all', () => void set({}), {
        title: 'Remove all faults, including network faults',
      }),
    ),
    code,
    problem,
  );
  form.addEventListener('input', preview);
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    void set(wanted());
  });
  place.append(
    form,
    html('h2', { id: 'met-title' }, 'Recent requests with an injected fault'),
    list,
  );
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

/** A field follows the present faults until a person changes it, and again once that is set. */
function createFieldRow(name: EnteredFault) {
  const { text: unit, perUnit, max } = enteredFaults[name];
  const id = `fault-${name}`;
  const input = html('input', {
    id,
    type: 'number',
    min: 0,
    max,
    step: 'any',
    value: 0,
    'aria-describedby': `${id}-unit`,
  });
  const count = html('td');
  let filled = input.value;
  return {
    row: html(
      'tr',
      {},
      html(
        'th',
        { scope: 'row' },
        html('label', { for: id, title: faultDescriptions[name] }, faultTitles[name]),
      ),
      html('td', { class: 'number' }, input, html('span', { id: `${id}-unit` }, unit)),
      count,
    ),
    /** Nothing if the fault is off. */
    read(): FaultOptions {
      const value = input.valueAsNumber || 0;
      return value === 0 ? {} : { [name]: rounded(value / perUnit) };
    },
    update({ present, counts }: FaultsNews): void {
      setText(count, countText(counts[name]));
      const text = String(rounded((present[name] ?? 0) * perUnit));
      if (input.value !== filled || text === filled) return;
      input.value = text;
      filled = text;
    },
    /** Returns a function to call when the present text has been set. The person may have changed it again by then. */
    hold(): () => void {
      const { value } = input;
      return () => {
        filled = value;
      };
    },
  };
}

/** Faults that stay as they are when others are set here. Nodes are killed and cut off beside the ring. */
function keptFaults({ burstSeconds, killed, cutOff, retriesSucceed }: FaultOptions) {
  return {
    ...(burstSeconds !== undefined && { burstSeconds }),
    ...(killed !== undefined && killed.length > 0 && { killed }),
    ...(cutOff !== undefined && cutOff.length > 0 && { cutOff }),
    ...(retriesSucceed === true && { retriesSucceed }),
  };
}

/** Rows for those of them that there are, or that requests met. */
function createKeptRows({ present, counts }: FaultsNews): HTMLElement[] {
  const { burstSeconds, killed = [], cutOff = [], retriesSucceed } = keptFaults(present);
  const saved = burstSeconds === undefined ? '' : `${burstSeconds} s of burst capacity`;
  const texts = { burstSeconds: saved, killed: killed.join(', '), cutOff: cutOff.join(', ') };
  const rows = (['burstSeconds', 'killed', 'cutOff'] as const)
    .filter((name) => texts[name] !== '' || counts[name] !== undefined)
    .map((name) => createTextRow(faultTitles[name], texts[name], countText(counts[name])));
  if (retriesSucceed) rows.push(createTextRow('Retries always succeed', 'yes', ''));
  return rows;
}

function createTextRow(title: string, value: string, count: string): HTMLElement {
  return html(
    'tr',
    {},
    html('th', { scope: 'row' }, title),
    html('td', {}, value),
    html('td', {}, count),
  );
}

function countText(count: number | undefined): string {
  return count === undefined ? '–' : formatCount(count);
}

/** 0.07 times 100 is not quite 7. */
function rounded(value: number): number {
  return Number(value.toPrecision(12));
}
