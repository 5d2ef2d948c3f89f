/** Tests which source a linearizable read uses: the cache, the replicas, or a change with a lock. */
import test from 'ava';
import type { GetResult, RequestSettings } from '../../../lib/client/client.ts';
import { LostKeys } from '../../../lib/client/lost-keys.ts';
import { MalformedError } from '../../../lib/core/base/bytes.ts';
import { type Steps, wait } from '../../../lib/core/base/steps.ts';
import { NO_EXPIRY } from '../../../lib/core/clock/version-set.ts';
import type { Item, ItemLocation } from '../../../lib/maps/contract/format/item.ts';
import type { Decide } from '../../../lib/maps/contract/store/item-change.ts';
import { LinearizableReads } from '../../../lib/maps/sequencer/reads/linearizable-reads.ts';

/** The state of a healthy cluster in which the item is not cached. */
const normal = {
  isCached: false,
  areNodesResponsive: true,
  isRecovered: true,
  isUnfinished: false,
  mayBeInDoubt: false,
  isAgreed: true,
  record: null as Uint8Array | null,
};

/** Runs a read against fakes that respond immediately, and returns its steps and its outcome. */
function read(changes: Partial<typeof normal>): unknown[] {
  const state = { ...normal, ...changes };
  const log: unknown[] = [];
  const step = <Result>(name: string, result: Result): Steps<Result> =>
    wait((onDone) => {
      log.push(name);
      onDone(result);
    });
  const found = {
    sequenceNumber: 1,
    value: null,
    expiresMs: NO_EXPIRY,
    isOnMajority: state.isAgreed,
  };
  const options = {
    client: {
      recall: (...[, , onDone]: [unknown, unknown, (isRecalled: boolean) => void]) =>
        onDone(state.areNodesResponsive),
      startGet: (...[, , , , onDone]: [0, 0, 0, 0, (result: Partial<GetResult>) => void]) => {
        log.push('majority');
        onDone(state);
      },
    },
    time: { wallMs: 0 },
    requests: {
      lostKeys: new LostKeys(),
      read: () => step('majority', found),
      readAllReplicas: () => step('all', found),
    },
    rows: { get: () => (state.isCached ? found : null) },
    tracker: { pendingItems: new Map() },
    unfinished: { has: () => state.isUnfinished },
    fences: { admit: (_: unknown, found: unknown) => found },
    inDoubtWrites: {
      mayBeIn: () => state.mayBeInDoubt,
      readAllReplicas: () => step('all', found),
    },
    recovery: {
      isDone: state.isRecovered,
      unrecovered: null,
      prepareReads: () => step('recovery', {}),
    },
    withDeadline: () => ({}),
    awaitKey: () => wait((onDone) => onDone(null)),
    change: (_: ItemLocation, decide: Decide) => step('lock', decide([{} as Item])),
  };
  new LinearizableReads(options as never).start({} as ItemLocation, {} as RequestSettings, {
    onDone: () => log.push('done'),
    onFailed: (error) => log.push(error),
  });
  return log;
}

test('a linearizable read uses the cache only while the nodes are responsive', (t) => {
  t.deepEqual(read({}), ['majority', 'done']);
  t.deepEqual(read({ isCached: true }), ['done']);
  t.deepEqual(read({ isCached: true, areNodesResponsive: false }), ['majority', 'done']);
});

test('a linearizable read locks the item if its newest write is not on a majority', (t) => {
  t.deepEqual(read({ isAgreed: false }), ['majority', 'lock', 'done']);
});

test('a linearizable read queries all replicas if an earlier process may have left an in-doubt write', (t) => {
  t.deepEqual(read({ mayBeInDoubt: true }), ['all', 'done']);
  t.deepEqual(read({ mayBeInDoubt: true, isAgreed: false }), ['all', 'lock', 'done']);
});

test('a linearizable read waits for recovery and for an unfinished write, even if the item is cached', (t) => {
  t.deepEqual(read({ isCached: true, isRecovered: false }), ['recovery', 'majority', 'done']);
  t.deepEqual(read({ isCached: true, isUnfinished: true }), ['lock', 'done']);
});

test('a malformed record fails the read instead of throwing in the client', (t) => {
  const [, error] = read({ record: Uint8Array.of(0x10, 3, 1) });
  t.true(error instanceof MalformedError);
});
