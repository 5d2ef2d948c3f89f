/** The judge of maps, with histories that are right or wrong for one reason. */
import test from 'ava';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import { ItemHistory, type ItemOperation } from '../../../lib/sim/checkers/item-history.ts';

const tea = 'tea' as RecordKey;
const milk = 'milk' as RecordKey;
const nothing = { sequenceNumber: 0, writer: -1 };

interface Told {
  readonly keys?: readonly RecordKey[];
  /** By key, the operation whose write was found. */
  readonly found?: readonly (ItemOperation | null)[];
  readonly writes?: readonly RecordKey[];
  readonly deletes?: readonly RecordKey[];
  readonly sequenceNumber?: number;
  readonly ms: readonly [began: number, ended: number];
  readonly outcome?: ItemOperation['outcome'];
  /** How many processes there were before. */
  readonly life?: number;
}

/** Adds an operation to a history. */
function tell(history: ItemHistory, told: Told): ItemOperation {
  const {
    keys = [tea],
    found,
    writes = [],
    deletes = [],
    sequenceNumber = 0,
    ms,
    outcome = 'done',
  } = told;
  const operation = history.begin(keys, ms[0], told.life);
  operation.found =
    found?.map((one) =>
      one === null ? nothing : { sequenceNumber: one.sequenceNumber, writer: one.id },
    ) ?? null;
  operation.writes = writes;
  operation.deletes = deletes;
  operation.end(outcome, ms[1], sequenceNumber);
  return operation;
}

const judged = (history: ItemHistory) => history.check(() => true, true)?.problem ?? null;

test('changes that find each other are right', (t) => {
  const history = new ItemHistory();
  const first = tell(history, { found: [null], writes: [tea], sequenceNumber: 1, ms: [0, 10] });
  const second = tell(history, { found: [first], writes: [tea], sequenceNumber: 2, ms: [5, 20] });
  tell(history, { found: [second], ms: [21, 22] });
  t.is(judged(history), null);
});

test('a change that did not find the one before it has lost it', (t) => {
  const history = new ItemHistory();
  const first = tell(history, { found: [null], writes: [tea], sequenceNumber: 1, ms: [0, 10] });
  tell(history, { found: [first], writes: [tea], sequenceNumber: 2, ms: [5, 20] });
  tell(history, { found: [first], writes: [tea], sequenceNumber: 3, ms: [5, 20] });
  t.is(judged(history), 'o2 did not read o1, the write that preceded it');
});

test('who begins after a change has ended finds it', (t) => {
  for (const isLater of [true, false]) {
    const history = new ItemHistory();
    const first = tell(history, { writes: [tea], sequenceNumber: 1, ms: [0, 10] });
    tell(history, { writes: [tea], sequenceNumber: 2, ms: [11, 20] });
    tell(history, { found: [first], ms: isLater ? [21, 22] : [19, 22] });
    t.is(
      judged(history),
      isLater ? 'o2 started after o1 had completed, but is ordered before it' : null,
    );
  }
});

test('an item may be gone without a trace only if somebody has deleted it', (t) => {
  for (const isDeleted of [true, false]) {
    const history = new ItemHistory();
    const first = tell(history, { writes: [tea], sequenceNumber: 1, ms: [0, 10] });
    const write = { found: [first], writes: [tea], sequenceNumber: 2 };
    tell(history, { ...write, deletes: isDeleted ? [tea] : [], ms: [15, 25] });
    // The delete is collected while this read is under way.
    tell(history, { found: [null], ms: [20, 30] });
    t.is(
      judged(history),
      isDeleted ? null : 'o2 started after o0 had completed, but is ordered before it',
    );
  }
});

test('a write in doubt that somebody has found must stay, unless that one failed', (t) => {
  for (const outcome of ['done', 'failed'] as const) {
    const history = new ItemHistory();
    const first = tell(history, { writes: [tea], sequenceNumber: 1, ms: [0, 10] });
    const open = tell(history, { found: [first], writes: [tea], ms: [11, 20], outcome: 'open' });
    const reader = tell(history, { ms: [21, 30], outcome });
    reader.found = [{ sequenceNumber: 2, writer: open.id }];
    tell(history, { found: [first], writes: [tea], sequenceNumber: 3, ms: [25, 40] });
    t.is(
      judged(history),
      outcome === 'done' ? 'o3 did not read o1, the write that preceded it' : null,
    );
  }
});

test('what failed for certain is never found', (t) => {
  const history = new ItemHistory();
  const failed = tell(history, {
    writes: [tea],
    sequenceNumber: 1,
    ms: [0, 10],
    outcome: 'failed',
  });
  tell(history, { found: [failed], ms: [11, 12] });
  t.is(judged(history), 'o1 read o0, which failed with a definite error');
});

test('nobody finds a part of a transaction', (t) => {
  const history = new ItemHistory();
  const keys = [tea, milk];
  const before = tell(history, { keys, writes: keys, sequenceNumber: 1, ms: [0, 10] });
  const after = tell(history, { keys, writes: keys, sequenceNumber: 2, ms: [11, 20] });
  tell(history, { keys, found: [after, before], ms: [12, 19] });
  t.is(judged(history), 'o2 read only part of the transaction o1');
});

test('items may change one by one while somebody reads both', (t) => {
  for (const isTogether of [true, false]) {
    const history = new ItemHistory();
    const keys = [tea, milk];
    const before = tell(history, { keys, writes: keys, sequenceNumber: 1, ms: [0, 10] });
    const oneByOne = { keys, writes: [milk], ms: [11, 20] } as const;
    tell(history, { ...oneByOne, sequenceNumber: 2 });
    tell(history, { ...oneByOne, writes: isTogether ? keys : [milk], sequenceNumber: 3 });
    const last = tell(history, { ...oneByOne, sequenceNumber: 4 });
    tell(history, { keys, found: [before, last], ms: [12, 19] });
    t.is(judged(history), isTogether ? 'o4 read only part of the transaction o2' : null);
  }
});

test('a write that a dead process has begun is found by the first reader of the next one, or never', (t) => {
  for (const firstFinds of [true, false]) {
    const history = new ItemHistory();
    const old = tell(history, { writes: [tea], sequenceNumber: 1, ms: [0, 10] });
    const cutOff = { writes: [tea], ms: [11, 20], outcome: 'open' } as const;
    const lost = tell(history, { ...cutOff, found: [old], sequenceNumber: 2 });
    tell(history, { found: [firstFinds ? lost : old], ms: [21, 22], life: 1 });
    tell(history, { found: [lost], ms: [23, 24], life: 1 });
    const problem = 'o3 read o1 and o2 did not, although there was no write in between';
    t.is(judged(history), firstFinds ? null : problem);
  }
});

test('a delete that a dead process has begun does not take effect later either', (t) => {
  const history = new ItemHistory();
  const old = tell(history, { writes: [tea], sequenceNumber: 1, ms: [0, 10] });
  tell(history, { found: [old], writes: [tea], deletes: [tea], ms: [11, 20], outcome: 'open' });
  tell(history, { found: [old], ms: [21, 22], life: 1 });
  tell(history, { found: [null], ms: [23, 24], life: 1 });
  t.is(judged(history), 'o3 read nothing and o2 did not, although there was no write in between');
});

test('a change in doubt may take effect as long as its process lives', (t) => {
  const history = new ItemHistory();
  const old = tell(history, { writes: [tea], sequenceNumber: 1, ms: [0, 10] });
  const cutOff = { writes: [tea], ms: [11, 20], outcome: 'open' } as const;
  const late = tell(history, { ...cutOff, found: [old], sequenceNumber: 2 });
  tell(history, { found: [old], ms: [21, 22] });
  tell(history, { found: [late], ms: [23, 24] });
  t.is(judged(history), null);
});
