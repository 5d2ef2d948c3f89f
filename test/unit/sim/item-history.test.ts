/** Tests the linearizability checker for maps with minimal valid and invalid histories. */
import test from 'ava';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import { ItemHistory, type ItemOperation } from '../../faults/table/item-history.ts';

const tea = 'tea' as RecordKey;
const milk = 'milk' as RecordKey;
const nothing = { sequenceNumber: 0, writer: -1 };

interface Told {
  readonly keys?: readonly RecordKey[];
  /** For each key, the operation whose write was read. */
  readonly found?: readonly (ItemOperation | null)[];
  readonly writes?: readonly RecordKey[];
  readonly deletes?: readonly RecordKey[];
  readonly sequenceNumber?: number;
  readonly ms: readonly [began: number, ended: number];
  readonly outcome?: ItemOperation['outcome'];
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
  const operation = history.begin(keys, ms[0]);
  operation.found =
    found?.map((one) =>
      one === null ? nothing : { sequenceNumber: one.sequenceNumber, writer: one.id },
    ) ?? null;
  operation.writes = writes;
  operation.deletes = deletes;
  operation.end(outcome, ms[1], sequenceNumber);
  return operation;
}

const judged = (history: ItemHistory) => history.check();

test('the linearizability checker accepts updates that each read the previous write', (t) => {
  const history = new ItemHistory();
  const first = tell(history, { found: [null], writes: [tea], sequenceNumber: 1, ms: [0, 10] });
  const second = tell(history, { found: [first], writes: [tea], sequenceNumber: 2, ms: [5, 20] });
  tell(history, { found: [second], ms: [21, 22] });
  t.is(judged(history), null);
});

test('the linearizability checker detects a lost update', (t) => {
  const history = new ItemHistory();
  const first = tell(history, { found: [null], writes: [tea], sequenceNumber: 1, ms: [0, 10] });
  tell(history, { found: [first], writes: [tea], sequenceNumber: 2, ms: [5, 20] });
  tell(history, { found: [first], writes: [tea], sequenceNumber: 3, ms: [5, 20] });
  t.is(judged(history), 'o2 did not read o1, the write that preceded it');
});

test('the linearizability checker rejects a stale read, unless it overlaps the write', (t) => {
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

test('the linearizability checker accepts a missing item only if it was deleted', (t) => {
  for (const isDeleted of [true, false]) {
    const history = new ItemHistory();
    const first = tell(history, { writes: [tea], sequenceNumber: 1, ms: [0, 10] });
    const write = { found: [first], writes: [tea], sequenceNumber: 2 };
    tell(history, { ...write, deletes: isDeleted ? [tea] : [], ms: [15, 25] });
    // The tombstone is garbage-collected while this read is in flight.
    tell(history, { found: [null], ms: [20, 30] });
    t.is(
      judged(history),
      isDeleted ? null : 'o2 started after o0 had completed, but is ordered before it',
    );
  }
});

test('the linearizability checker requires an in-doubt write to persist once a successful read has seen it', (t) => {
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

test('the linearizability checker rejects a read of a write that definitely failed', (t) => {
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

test('the linearizability checker rejects a read of only part of a transaction', (t) => {
  const history = new ItemHistory();
  const keys = [tea, milk];
  const before = tell(history, { keys, writes: keys, sequenceNumber: 1, ms: [0, 10] });
  const after = tell(history, { keys, writes: keys, sequenceNumber: 2, ms: [11, 20] });
  tell(history, { keys, found: [after, before], ms: [12, 19] });
  t.is(judged(history), 'o2 read only part of the transaction o1');
});

test('the linearizability checker accepts separate writes during a multi-key read, but no torn transaction', (t) => {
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
