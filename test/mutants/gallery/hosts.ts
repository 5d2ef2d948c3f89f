/** Mutants of the real host, which the host sweep detects unless they need a forced order of events. */
import type { HostPlan } from '../../helpers/real-host/host-plan.ts';
import { detectedIn, type Mutant, sweptOnHost } from '../mutant.ts';

/** Only the workload itself ends processes. */
const calm: Partial<HostPlan> = { faults: [], cacheBytes: 2 ** 25 };
const failovers: Partial<HostPlan> = { faults: ['kill host', 'close host'], faultIntervalMs: 300 };
const nodes: Partial<HostPlan> = { faults: ['kill node'], faultIntervalMs: 200 };
const ringChange: Partial<HostPlan> = { faults: ['change ring'], faultIntervalMs: 100 };
const remote = detectedIn('unit/thread/remote-items');
const tracker = detectedIn('unit/thread/cache-tracker');
const unsettledKeys = 'lib/maps/contract/reads/unsettled-keys.ts';
const forced = detectedIn('sim/failovers');

export const hostMutants: readonly Mutant[] = [
  sweptOnHost(
    'abandoned-remote-write-is-definite',
    'a remote write that gets no response fails with a definite error',
    'I36',
    failovers,
    ['workers/transport/remote-items.ts', 'signal, !callbacks.mayWrite);', 'signal, true);'],
  ),
  remote(
    'thread-reads-pending-write',
    'a worker thread returns a record from the nodes although a write of it began during the read',
    'has begun during its read',
    [
      'workers/transport/remote-items.ts',
      'isAgreed && this.hasNoPendingWrite(location) ? findItem',
      'isAgreed ? findItem',
    ],
  ),
  remote(
    'remote-client-settles-at-once',
    'a remote client assumes after any response that no write is in doubt',
    'has no write in doubt',
    [
      'workers/transport/remote-items.ts',
      'this.isSettled ||= isSettled;',
      'this.isSettled ||= isSettled !== null;',
    ],
  ),
  forced(
    'late-request-is-served',
    'the host executes a request whose client has long since timed it out',
    'has long timed out',
    [
      'workers/transport/item-server.ts',
      'const leftMs = timeoutMs - (passedMs - this.clockOffsetMs);',
      'const leftMs = timeoutMs;',
    ],
  ),
  sweptOnHost(
    'stale-proposal-is-accepted',
    'the host accepts an update that was computed from an outdated cached version',
    'I34',
    calm,
    [
      'workers/transport/remote-decisions.ts',
      'return precomputed.itemVersion === itemVersion && precomputed.hadValue',
      'return precomputed.itemVersion <= itemVersion && precomputed.hadValue',
    ],
  ),
  sweptOnHost(
    'commit-forgets-earlier-writes',
    'the host ignores that a remote commit follows unfinished writes of its client',
    'I36',
    calm,
    [
      'workers/transport/received-request.ts',
      'followsWrites: request.followsWrites,',
      'followsWrites: false,',
    ],
  ),
  tracker(
    'overtaken-read-is-cached',
    "the host pushes the result of a read to a client's cache although the item was locked during that read",
    'overlaps a write or a clear',
    [
      'workers/transport/cache/cache-tracker.ts',
      'if (isTracked && tracked.lockCount === lockCount) this.cache',
      'if (isTracked && tracked.lockCount >= lockCount) this.cache',
    ],
  ),
  forced(
    'cache-lease-is-ignored',
    'a client process keeps serving its cache after its lease has expired',
    'does not read from its cache',
    [
      'workers/transport/cache/client-cache.ts',
      'if (hostTime.nowMs >= this.leaseEndMs) return null;',
      'if (this.leaseEndMs === 0) return null;',
    ],
  ),
  sweptOnHost(
    'failover-retries-indefinite-write',
    'a failover retries a write that the previous host may have applied',
    'I34',
    failovers,
    ['workers/shared/shared-items.ts', 'if (!error.definite) throw stoppedError(operation);'],
  ),
  sweptOnHost(
    'failover-reverses-waiting-calls',
    'the calls that have waited for a new host reach it in reverse order',
    'I36',
    calm,
    ['workers/shared/shared-items.ts', 'a.rank - b.rank', 'b.rank - a.rank'],
  ),
  forced(
    'new-call-overtakes-failover',
    'a new call overtakes the calls that are still resuming after a failover',
    'at the moment of a failover',
    [
      'workers/shared/shared-items.ts',
      'if (items === null || this.waitingCount > 0) {',
      'if (items === null) {',
    ],
  ),
  sweptOnHost(
    'lost-host-error-is-definite',
    'a write that was in flight when the host exited fails with a definite error',
    'I34',
    failovers,
    [
      'workers/shared/shared-items.ts',
      'problem, { definite, advice });',
      'problem, { definite: true, advice });',
    ],
  ),
  sweptOnHost(
    'watch-ends-silently-at-failover',
    'a watch ends without an error when its host exits',
    'I34',
    failovers,
    [
      'workers/shared/shared-items.ts',
      'if (part !== null || source.isClosed || source.items === found) return part;',
      'return part;',
    ],
  ),
  sweptOnHost(
    'writes-pass-delayed-snapshot',
    'later writes overtake a snapshot that a planned failover has delayed',
    'I36',
    calm,
    [
      'workers/shared/open-snapshots.ts',
      'return isOrdered && origin !== undefined ? this.finishing : null;',
      'return isOrdered && origin === undefined ? this.finishing : null;',
    ],
  ),
  sweptOnHost(
    'lost-socket-leaves-calls-open',
    'a client keeps its calls and its cache when the socket to its host closes',
    'I36',
    calm,
    ['workers/shared/backends.ts', 'void client.closed.then(() => items.close());'],
  ),
  forced(
    'new-host-ignores-leases',
    'a host writes after a crash without waiting for the leases of client caches',
    'does not read from its cache',
    [
      'workers/host/open-host.ts',
      "type === 'store')) await awaitLeases(lockedMs);",
      "type === 'store')) void awaitLeases(lockedMs);",
    ],
  ),
  sweptOnHost(
    'down-node-counts-as-excused',
    'clients exclude every node that is down from their quorums',
    'I34',
    nodes,
    [
      'workers/host/host-notices.ts',
      "status !== 'up' && nodes.find(member)?.isExcluded === true;",
      "status !== 'up' && nodes.find(member)?.isExcluded !== undefined;",
    ],
  ),
  sweptOnHost(
    'clients-miss-node-return',
    'clients are not told when a node is up again',
    'I36',
    nodes,
    [
      'workers/host/host-notices.ts',
      "    clients.notify({ type: 'member', member, status: isExcluded",
      "    if (status !== 'up') clients.notify({ type: 'member', member, status: isExcluded",
    ],
  ),
  sweptOnHost(
    'crash-counts-as-equal-restore',
    'a host treats every start as a restore with equal replicas, so in-doubt writes stay unresolved',
    'I34',
    calm,
    [
      'workers/host/host-lifecycle.ts',
      "    if (started.some((node) => 'isRestored' in node && node.isRestored))\n      this.restored = { hasEqualReplicas: haveEqualReplicas(started, membership.ring) };",
      "    const isRestored = started.some((node) => 'isRestored' in node && node.isRestored);\n    this.restored = { hasEqualReplicas: !isRestored || haveEqualReplicas(started, membership.ring) };",
    ],
  ),
  sweptOnHost(
    'remote-clients-miss-notices',
    'clients in other threads and processes get no notices about nodes, the ring or the shutdown',
    'I33',
    ringChange,
    [
      'workers/host/host-clients.ts',
      '    for (const { port } of this.remotes.values()) port.postMessage(notice);\n',
    ],
  ),
  sweptOnHost(
    'sweep-meets-unfenced-range',
    'after a crash, a range read with a node down misses a write that appears later',
    'I34',
    calm,
    [
      unsettledKeys,
      '?? this.scanFenced(wanted, settings);',
      '?? this.environment.client.scan(wanted, settings);',
    ],
  ),
];
