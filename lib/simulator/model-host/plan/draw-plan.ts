/**
 * Generates a random plan from a seed. Diverse runs find more bugs than many similar runs, so the
 * seed also chooses the configuration, including which kinds of faults are enabled. This is swarm
 * testing (Groce et al., ISSTA 2012).
 *
 * Invariant: each field has its own stream of random numbers, so an override changes no other
 * field. The exception is that threads, R, W, PR and PW are lowered to fit fewer nodes, replicas or
 * replies.
 *
 * @example
 * drawPlan(7).nodes; // the number of nodes for seed 7
 * drawPlan(7, { faults: ['crash'] }); // the same plan with crashes as its only fault
 */
import { checkInteger, readOptions } from '../../../core/base/check.ts';
import { Prng } from '../../../core/base/prng.ts';
import { REPLICATION_FACTOR_MAX } from '../../../core/config/replication.ts';
import { checkPlan } from './check-plan.ts';
import { type FaultKind, faultKinds, fitPlan, type Plan } from './plan.ts';
import { withResizing } from './resize.ts';

/**
 * Derives a random {@link Plan} for {@link runSeed} from a seed. The same seed always gives the
 * same plan.
 *
 * @param overrides Fields to set explicitly instead of deriving them from the seed.
 * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID, RINGLET_OPTION_N,
 * RINGLET_RING_SIZE or RINGLET_QUORUM_IMPOSSIBLE if an override is invalid
 */
export function drawPlan(seed: number, overrides: Partial<Plan> = {}): Plan {
  checkInteger('seed', seed, 0, Number.MAX_SAFE_INTEGER);
  const drawn = draw(seed);
  const known = Object.fromEntries(Object.keys(drawn).map((name) => [name, true]));
  const given = readOptions('plan option', overrides, known as Record<keyof Plan, true>);
  return Object.freeze(checkPlan({ ...fitPlan({ ...drawn, ...given }), ...given }));
}

function draw(seed: number): Plan {
  const root = new Prng(seed).split('plan');
  const of = (name: keyof Plan) => root.split(name);
  const nodes = drawNodes(of('nodes'));
  const { n, r, w } = drawReplication(of('n'), nodes);
  const durationMs = drawDurationMs(of('durationMs'), nodes);
  const plan: Plan = {
    seed,
    nodes,
    threads: Math.min(nodes, of('threads').pick([1, 1, 2, 3, 4, 8])),
    disks: 0,
    zones: of('zones').pick([2, 3, ...new Array(10).fill(0)]),
    zoneLatencyMs: of('zoneLatencyMs').pick([0, 2, 10, 40, 40, 250]),
    unevenZones: of('unevenZones').chance(0.5),
    local: of('local').chance(0.5),
    resize: of('resize').chance(0.12),
    clients: 1 + of('clients').int(4),
    partitions: of('partitions').pick([8, 8, 16, 64]),
    n,
    r,
    w,
    pr: drawPrimaries(r, of('pr')),
    pw: drawPrimaries(w, of('pw')),
    dw: drawSynced(w, of('dw')),
    strict: of('strict').chance(1 / 3),
    buckets: of('buckets').pick([1, 1, 1, 1, 2, 3]),
    durability: of('durability').chance(0.75) ? 'full' : 'normal',
    syncMs: of('syncMs').pick([0, 0, 0, 1, 4, 20]),
    scheduler: of('scheduler').pick(['ordered', 'random', 'random', 'random', 'priority']),
    changePoints: of('changePoints').int(20),
    rounds: of('rounds').pick([1, 1, 2, 3]),
    durationMs,
    operationsPerSecond: drawOperationsPerSecond(of('operationsPerSecond'), durationMs, n),
    sessions: drawLogUniform(of('sessions'), 1, 40),
    keys: of('keys').pick([1, 1, 2, 2, 3, 4, 5, 8, 12, 20]),
    valueBytes: of('valueBytes').pick([8, 8, 8, 16, 60, 500]),
    readShare: of('readShare').pick([0.05, 0.2, 0.3, 0.5, 0.8]),
    blindShare: of('blindShare').pick([0, 0.02, 0.1, 0.1, 0.5]),
    staleShare: of('staleShare').pick([0, 0.05, 0.2, 0.2, 0.6]),
    setShare: of('setShare').pick([0, 0, 0.1, 0.5]),
    deleteShare: of('deleteShare').pick([0, 0.05, 0.1, 0.3, 0.6]),
    ownQuorumShare: of('ownQuorumShare').pick([0, 0, 0, 0, 0.05, 0.2]),
    burstMs: of('burstMs').pick([0, 0, 0, 50, 1000]),
    sessionShare: of('sessionShare').pick([0, 0, 0.2, 0.5, 1]),
    mapSessions: of('mapSessions').pick([0, 0, 1, 3, 8]),
    directWriteShare: of('directWriteShare').pick([0, 0.5, 1, 1]),
    scanShare: of('scanShare').pick([0, 0.1, 0.3]),
    itemCacheBytes: of('itemCacheBytes').pick([0, 1_500, 3_000, 3_000, 6_000, 2 ** 25, 2 ** 25]),
    timeoutMs: drawLogUniform(of('timeoutMs'), 100, 4_000),
    lastWriterWins: of('lastWriterWins').chance(0.08),
    siblingCountMax: of('siblingCountMax').pick([2, 4, 8, 100, 100, 100]),
    turnCountMax: of('turnCountMax').pick([1, 4, 64, 512, 512]),
    mailboxCountMax: of('mailboxCountMax').pick([16, 64, 10_000, 10_000, 10_000, 10_000]),
    coordinatorCountMax: of('coordinatorCountMax').pick([1, 4, ...new Array(8).fill(10_000)]),
    clientSentCountMax: of('clientSentCountMax').pick([1, 3, ...new Array(6).fill(1024)]),
    clientHeldCountMax: of('clientHeldCountMax').pick([0, 2, ...new Array(6).fill(262_144)]),
    hedgeAfterMs: of('hedgeAfterMs').pick([-1, -1, 1, 20, 500]),
    readRepairSample: of('readRepairSample').pick([0, 0.01, 0.1, 1]),
    hintCountMax: of('hintCountMax').pick([1_000_000, 1_000_000, 1_000_000, 8, 1]),
    hintBytesMax: of('hintBytesMax').pick([2 ** 26, 2 ** 26, 2 ** 26, 1_000]),
    handoffCountMax: of('handoffCountMax').pick([64, 64, 64, 2, 1]),
    syncCountMax: of('syncCountMax').pick([256, 256, 256, 3, 1]),
    collectCountMax: of('collectCountMax').pick([256, 256, 3, 1]),
    spentCountMax: of('spentCountMax').pick([32, 32, 2, 1]),
    probeMs: drawLogUniform(of('probeMs'), 20, 250),
    idleProbeMs: drawLogUniform(of('idleProbeMs'), 100, 1_000),
    downMs: drawLogUniform(of('downMs'), 250, 2_000),
    handoffMs: drawLogUniform(of('handoffMs'), 10, 200),
    antiEntropyMs: drawLogUniform(of('antiEntropyMs'), 100, 5_000),
    scrubPeriodMs: drawLogUniform(of('scrubPeriodMs'), 500, 20_000),
    collectMs: drawLogUniform(of('collectMs'), 50, 2_000),
    gossipMs: drawLogUniform(of('gossipMs'), 20, 1_000),
    steward: of('steward').pick(['auto', 'off']),
    latencyMsMax: of('latencyMsMax').pick([1, 50, 50, 1_000]),
    latencyWindowMs: of('latencyWindowMs').pick([500, 5_000, 60_000]),
    loss: of('loss').float() * 0.3,
    duplication: of('duplication').float() * 0.5,
    reordering: of('reordering').float() * 0.5,
    latencyMs: of('latencyMs').pick([0, 0, 1, 5, 30]),
    jitterMs: drawLogUniform(of('jitterMs'), 1, 1_000) / 10,
    bandwidth: drawLogUniform(of('bandwidth'), 2_000, 1_000_000),
    faults: drawFaults(of('faults')),
    faultsPerSecond: drawLogUniform(of('faultsPerSecond'), 2, 64) / 2,
    diskFaultsPerSecond: of('diskFaultsPerSecond').pick([0.25, 0.5, 1, 2, 4]),
    isWithinModel: of('isWithinModel').chance(0.85),
    buggify: of('buggify').chance(0.5),
    awaitsCollection: of('awaitsCollection').chance(0.3),
    checkReplay: of('checkReplay').chance(0.05),
  };
  return plan.resize === true ? withResizing(plan, root.split('sizes')) : plan;
}

function drawNodes(random: Prng): number {
  if (random.chance(0.06)) return 10 + random.int(55);
  return random.chance(0.6) ? 3 + random.int(4) : 1 + random.int(9);
}

/**
 * Picks N, R and W. About half of the runs use the paper's (3, 2, 2), and N rarely exceeds the
 * number of nodes.
 */
function drawReplication(random: Prng, nodes: number): Pick<Plan, 'n' | 'r' | 'w'> {
  if (nodes >= 3 && random.chance(0.5)) return { n: 3, r: 2, w: 2 };
  const replicaCount = random.chance(0.1)
    ? 1 + random.int(REPLICATION_FACTOR_MAX)
    : 1 + random.int(5);
  const n = random.chance(0.15) ? replicaCount : Math.min(replicaCount, nodes);
  const quorum = () => 1 + random.int(Math.min(n, nodes));
  return { n, r: quorum(), w: quorum() };
}

/** The fraction of quorums that require replies from primary replica nodes (PR or PW above 0). */
const PRIMARY_RATE = 0.25;
/**
 * The fraction of write quorums that get a random durable write quorum (DW), so that a replica can
 * count toward W before it has fsynced.
 */
const UNSYNCED_RATE = 0.2;

/** Picks PR or PW, the number of replies in a quorum that must come from primary replica nodes. */
export function drawPrimaries(quorum: number, random: Prng): number {
  return random.chance(PRIMARY_RATE) ? 1 + random.int(quorum) : 0;
}

/** Picks DW, the number of the W replicas that must fsync before a write is acknowledged. */
export function drawSynced(w: number, random: Prng): number {
  return random.chance(UNSYNCED_RATE) ? 1 + random.int(w) : w;
}

/**
 * Picks the virtual duration of a run. Large clusters get shorter runs, because they are slower to
 * simulate.
 */
function drawDurationMs(random: Prng, nodes: number): number {
  const durationMs = drawLogUniform(random, 1_000, 16_000);
  return nodes > 9 ? Math.ceil(durationMs / 4) : durationMs;
}

/**
 * Picks the request rate. Shorter runs get a higher rate, so that the message count does not depend
 * on the duration.
 */
function drawOperationsPerSecond(random: Prng, durationMs: number, n: number): number {
  const messages = drawLogUniform(random, 32_000, 512_000);
  const messagesPerOperation = 3 + 2 * n;
  return Math.ceil((messages / messagesPerOperation / durationMs) * 1000);
}

/**
 * Picks the kinds of faults to enable: sometimes none, sometimes all, and usually a random subset.
 */
function drawFaults(random: Prng): FaultKind[] {
  const fraction = random.pick([0, 0.1, 0.2, 0.2, 0.3, 0.3, 0.5, 0.7, 1]);
  return faultKinds.filter(() => fraction === 1 || random.chance(fraction));
}

/**
 * Returns a roughly log-uniform integer from `min` to `max`. The ranges 1 to 2, 2 to 4 and 4 to 8
 * are equally likely.
 */
function drawLogUniform(random: Prng, min: number, max: number): number {
  let doublings = 1;
  while (min * 2 ** doublings < max) doublings++;
  const low = min * 2 ** random.int(doublings);
  return low + random.int(Math.min(low, max - low) + 1);
}
