/**
 * A mock cluster for tests of the REPL. It logs the calls that it receives and returns fixed
 * responses.
 */

import type { RingTransition } from '../../../lib/cluster/ring/ring-transition.ts';
import { Trace } from '../../../lib/cluster/trace.ts';
import { defaultReplication } from '../../../lib/core/config/replication.ts';
import type { QueueSource } from '../../../lib/jobs/find-queues.ts';
import type { ReplTarget, Screen } from '../../../lib/local-cluster/repl/command.ts';
import { createRepl } from '../../../lib/local-cluster/repl/repl.ts';
import { SiblingStore } from '../cluster/sibling-store.ts';
import { planFor } from '../protocol/ring-plan-fixture.ts';
import { faultTarget } from './fault-target.ts';

export function openEntries() {
  return new SiblingStore<string>({ resolve: (siblings) => siblings.join() });
}

function statsOf(id: string) {
  return {
    id,
    address: id === 'a' ? 0 : 1,
    state: 'running',
    peers: [],
    store: { putCount: id === 'a' ? 7 : 0, getCount: 0 },
  };
}

/** The parts of the mock that a test can override. Node b is always down. */
interface TargetOptions {
  /** Receives a line for each injected fault. */
  readonly log?: string[];
  readonly entries?: ReplTarget['entries'];
  readonly open?: ReplTarget['open'];
  /** A real cluster, for the job queue commands. */
  readonly queues?: QueueSource;
  readonly plan?: ReplTarget['plan'];
  readonly transition?: ReplTarget['transition'];
}

export function createTarget({
  log = [],
  entries = openEntries(),
  open = openEntries,
  queues = {} as QueueSource,
  plan = () => planFor(3),
  transition = () => null,
}: TargetOptions = {}): ReplTarget {
  const faults = faultTarget(log);
  const node = (id: string) => ({
    ...faults.node(id),
    isUp: id !== 'b',
    diskDelayMs: async () => 0,
  });
  return {
    collection: { kind: 'bucket', name: 'entries' },
    location: null,
    replication: defaultReplication(3),
    config: { seed: 1, durability: 'full', requestTimeoutMs: 5000 },
    explain: async () => ({ requests: [], conclusions: [], notes: [] }),
    entries,
    open({ kind, name }, settings) {
      log.push(`open ${kind} ${name}`);
      return open({ kind, name }, settings);
    },
    buckets: async () => ['carts', 'entries'],
    maps: async () => ['users'],
    replicas: async () => ({ partition: 0, preferenceList: [], holders: [] }),
    queuesAt: () => queues,
    nodeIds: faults.nodeIds,
    network: { ...faults.network, counters: async () => [] },
    events: { follow: () => ({ earlier: [], stop() {} }) },
    node,
    plan,
    ring: () => ({
      epoch: 2,
      partitionCount: 64,
      owners: Array.from({ length: 64 }, () => ['a']),
      members: [{ id: 'a', weight: 2, rack: null, status: 'leaving', partitionCount: 64 }],
      pending: [{ type: 'join', node: 'f', issuedMs: 0 }],
      history: [],
    }),
    transition,
    stats: async () => [{ nodes: ['a', 'b'].map((id) => statsOf(id)) }],
    verify: async () => ({
      keyCount: 3,
      divergedCount: 0,
      missingCount: 0,
      damagedCount: 0,
      strayCount: 0,
      hintCount: 0,
      downCount: 0,
    }),
    repair: async () => ({
      comparedCount: 3,
      sentCount: 0,
      receivedCount: 0,
      isComplete: false,
      damagedKeys: Array.from({ length: 19 }, (_, index) => ({ bucket: 'b', key: `k${index}` })),
      damagedItems: ['1', '2', '3'].map((key) => ({ map: 'orders', key: ['ann', key] as const })),
      damagedTransactionCount: 0,
    }),
    backup: async (folder) => ({ path: `/data/${folder}`, bytes: 8192 }),
    async trace(work) {
      const [outcome] = await Promise.allSettled([work()]);
      const ends = { id: 0, parent: null, from: null, to: 'a', startMs: 5, endMs: 7 };
      const answer = { about: 'b/k', status: 'found, 2 of 2', hasFailed: false };
      const isRead = outcome.status === 'fulfilled';
      return new Trace(outcome, isRead ? [{ ...ends, ...answer, type: 'get' }] : [], 0);
    },
  };
}

/**
 * Opens a REPL on a mock cluster.
 * @returns a function that runs a command and returns its output
 */
export function openRepl(options: TargetOptions & { readonly screen?: Screen } = {}) {
  const shell = createRepl(createTarget(options), options.screen ?? null);
  return async (command: string) => (await shell.execute(command)).text;
}

/** Returns a factory of ring plans whose `commit` only appends to the log. */
export function plansOn(log: string[], nodeCount = 4) {
  const note = (what: string) => async () => {
    log.push(what);
  };
  const change = {
    done: Promise.resolve(),
    pause: note('pause'),
    resume: note('resume'),
    cancel: note('cancel'),
  };
  const commit = async () => {
    log.push('commit');
    return change as unknown as RingTransition;
  };
  return () => Object.assign(planFor(nodeCount), { commit });
}
