/**
 * The Faults panel, where the user injects and clears faults of the DynamoDB and Redis server, and
 * sees which requests they affected.
 *
 * Invariant: the panel polls the server only while it is visible.
 */

import { shortList } from '../../../../core/base/short-list.ts';
import { messageOf } from '../../../../core/errors.ts';
import type { FaultName, FaultOptions, MetFault } from '../../../../emulators/fault-options.ts';
import { codeOfFaults, type FaultsUpdate } from '../../faults/fault-calls.ts';
import type { NodeView, ViewSource } from '../../view.ts';
import { createButton, html, setText } from '../dom.ts';
import { formatCount } from '../format.ts';
import { LatestRequest } from '../latest-request.ts';

const POLL_MS = 400;

/** The display name of each fault, used in the table and in the list of affected requests. */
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

/** The faults that the user can set in this panel, with the unit of each input field. */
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

/** The tooltip of each fault's input field. */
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

/**
 * Creates the Faults panel.
 *
 * @param nodes Returns the current state of the nodes.
 */
export function createFaultsPanel(
  container: HTMLElement,
  { call }: ViewSource,
  nodes: () => readonly NodeView[],
): void {
  const fields = (Object.keys(enteredFaults) as EnteredFault[]).map(createFieldRow);
  const kept = html('tbody');
  const code = html('code');
  const problem = html('p', { role: 'alert' });
  const requestCount = html('th', { scope: 'col' });
  const { list, update: updateList } = createInjectedFaultList('met-title');
  let present: FaultOptions = {};
  let known = 0;
  const poll = new LatestRequest();

  const wanted = (): FaultOptions => {
    const { killed, ...others } = keptFaults(present);
    // Nodes that are running again are removed from the `killed` fault. Otherwise, applying the
    // faults would kill those nodes a second time.
    const dead = killed?.filter((id) => nodes().some((node) => node.id === id && isDown(node)));
    const entered = Object.assign({}, ...fields.map(({ read }) => read())) as FaultOptions;
    return { ...entered, ...others, ...(dead?.length ? { killed: dead } : {}) };
  };
  const preview = () => setText(code, codeOfFaults(wanted()));
  const show = (news: FaultsUpdate): void => {
    ({ present, known } = news);
    for (const { update } of fields) update(news);
    const rows = createKeptRows(news);
    // Unchanged rows are kept, because replacing them would clear the user's text selection.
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
      // A response that is in flight would put the previous settings back into the fields.
      poll.cancel();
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
  container.append(
    form,
    html('h2', { id: 'met-title' }, 'Recent requests with an injected fault'),
    list,
  );
  const follow = async (): Promise<void> => {
    // Errors are ignored, because the page header already reports an unreachable cluster.
    if (!container.hidden && !document.hidden)
      await poll.run(call('faultsMet', known), show, () => {});
    setTimeout(follow, POLL_MS);
  };
  void follow();
}

function isDown({ state }: NodeView): boolean {
  return state === 'down';
}

/** Formats times with milliseconds, so that they can be matched against the log of a fast test. */
const times = new Intl.DateTimeFormat('en-GB', {
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  fractionalSecondDigits: 3,
});

/**
 * Creates the list of recent requests with an injected fault, newest first. An update renders only
 * the new entries, because there can be many per second.
 */
function createInjectedFaultList(titleId: string) {
  // The list is focusable so that the arrow keys can scroll it.
  const list = html('ol', { class: 'met', 'aria-labelledby': titleId, tabindex: 0 });
  return {
    list,
    update({ met, listedCount }: FaultsUpdate): void {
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

/**
 * Creates the table row of one fault. The row's input field shows the server's current setting.
 * Once the user edits the field, it keeps the edited value until that value is applied.
 */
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
    /** Returns the entered setting, or an empty object if the fault is off. */
    read(): FaultOptions {
      const value = input.valueAsNumber || 0;
      return value === 0 ? {} : { [name]: rounded(value / perUnit) };
    },
    update({ present, counts }: FaultsUpdate): void {
      setText(count, countText(counts[name]));
      const text = String(rounded((present[name] ?? 0) * perUnit));
      if (input.value !== filled || text === filled) return;
      input.value = text;
      filled = text;
    },
    /**
     * Captures the input's current text, and returns a function to call once the server has applied
     * that value. Edits that the user makes in between stay pending.
     */
    hold(): () => void {
      const { value } = input;
      return () => {
        filled = value;
      };
    },
  };
}

/**
 * Returns the faults that have no input field in this panel. The Apply button leaves these faults
 * unchanged. For example, nodes are killed and isolated from the action bar instead.
 */
function keptFaults({ burstSeconds, killed, cutOff, retriesSucceed }: FaultOptions) {
  return {
    ...(burstSeconds !== undefined && { burstSeconds }),
    ...(killed !== undefined && killed.length > 0 && { killed }),
    ...(cutOff !== undefined && cutOff.length > 0 && { cutOff }),
    ...(retriesSucceed === true && { retriesSucceed }),
  };
}

/**
 * Creates read-only table rows for the faults that have no input field in this panel, if they are
 * active or have affected a request.
 */
function createKeptRows({ present, counts }: FaultsUpdate): HTMLElement[] {
  const { burstSeconds, killed = [], cutOff = [], retriesSucceed } = keptFaults(present);
  const saved = burstSeconds === undefined ? '' : `${burstSeconds} s of burst capacity`;
  const texts = { burstSeconds: saved, killed: shortList(killed), cutOff: shortList(cutOff) };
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

/** Removes floating-point noise, such as in 0.07 * 100 = 7.000000000000001. */
function rounded(value: number): number {
  return Number(value.toPrecision(12));
}
