/**
 * Checks how a cluster treats zone latency, from its first request on (I25, I26, I27).
 *
 * The checks use a separate world with the plan's topology and timers, but with instant disks and
 * the default limits. Zone latency is then the only possible cause of a delay, a hint or a retry.
 */
import type { RequestSettings } from '../../../lib/client/client.ts';
import { isClientAddress, keyAfter } from '../../../lib/core/base/address.ts';
import { defaultReplication } from '../../../lib/core/config/replication.ts';
import { latencyBetween } from '../../../lib/core/config/zone-latency.ts';
import type { RingletError } from '../../../lib/core/errors.ts';
import { describeKey } from '../../../lib/core/protocol/describe.ts';
import { MessageKind, type PageRequest } from '../../../lib/core/protocol/messages.ts';
import type { DirectPage } from '../../../lib/core/scan/compare-rows.ts';
import type { SharedRun } from '../../../lib/simulator/model-host/checkers/checked-run.ts';
import type { LocatedKey } from '../../../lib/simulator/model-host/plan/buckets.ts';
import { clusterOptionsOf } from '../../../lib/simulator/model-host/plan/plan.ts';
import { zoneOptionsOf } from '../../../lib/simulator/model-host/plan/zones.ts';
import { areReplicasEqual } from '../../../lib/simulator/model-host/world/stored-keys.ts';
import { type ObservedEnvelope, World } from '../../../lib/simulator/model-host/world/world.ts';

const KEY_COUNT_MAX = 4;
const TIMEOUT_MS = 1_200;
const operations = ['put', 'get', 'scan'] as const;
type Operation = (typeof operations)[number];

export function checkHealthyZones(run: SharedRun): void {
  if (run.world.config.zoneLatencyMs > 0) new HealthyZones(run).check();
}

class HealthyZones {
  private readonly run: SharedRun;
  private readonly world: World;
  /** The numbers of client messages and of page requests since the latest request began. */
  private attemptCount = 0;
  private pageCount = 0;

  constructor(run: SharedRun) {
    const { plan } = run;
    this.run = run;
    this.world = new World({
      ...clusterOptionsOf(plan),
      ...zoneOptionsOf(plan),
      seed: plan.seed,
      limits: {},
      readsDirectly: true,
      observer: { onMessage: (envelope) => this.count(envelope) },
    });
  }

  private count({ source, message }: ObservedEnvelope): void {
    if (isClientAddress(source)) this.attemptCount++;
    if (message.kind === MessageKind.ReplicaScan) this.pageCount++;
  }

  check(): void {
    const { world, run } = this;
    const keys = run.keys.slice(0, KEY_COUNT_MAX);
    const zones = Map.groupBy(world.nodes, (node) => world.preferenceLists.rackOf(node)!);
    for (const located of keys) {
      this.checkAcrossZones(located);
      for (const zone of zones.keys()) {
        this.checkNearest(located, zone);
        this.checkDirectPage(located, zone);
        this.checkWithinZone(located, zone, false);
        this.checkWithinZone(located, zone, true);
      }
      this.checkReplicated(located);
    }
    this.checkNodes();
    world.applyNetwork({ type: 'partition', groups: [...zones.values()] });
    for (const located of keys) {
      for (const zone of zones.keys()) this.checkWithinZone(located, zone, true);
    }
    run.sometimes('zones: a healthy cluster is checked', true);
  }

  /** Sends requests that need all replicas, so that they must wait for the other zones. */
  private checkAcrossZones(located: LocatedKey): void {
    const { length } = this.ownersOf(located);
    // The read with a smaller quorum leaves a replica node to which it could be hedged.
    this.send('get', located, settingsOf(located, Math.max(1, length - 1)), 'I25 zone latency');
    for (const operation of operations) {
      this.send(operation, located, settingsOf(located, length), 'I25 zone latency');
    }
  }

  /** Sends a get from a zone that needs one replica more than that zone has. */
  private checkNearest(located: LocatedKey, location: string): void {
    const { preferenceLists, config } = this.world;
    const owners = this.ownersOf(located);
    const remote = owners
      .map((node) => latencyBetween(config, location, preferenceLists.rackOf(node)))
      .filter((latencyMs) => latencyMs > 0);
    const nearestMs = Math.min(...remote);
    const farther = remote.filter((latencyMs) => latencyMs > nearestMs);
    if (farther.length === 0) return;
    const settings = { ...settingsOf(located, owners.length - remote.length + 1), location };
    const tookMs = this.send('get', located, settings, 'I26 nearest replicas');
    if (tookMs < 2 * Math.min(...farther)) return;
    this.run.report(
      'I26 nearest replicas',
      `a get of ${describeKey(located.key)} in ${location} took ${tookMs} ms, although enough replicas are within ${nearestMs} ms`,
    );
  }

  /** Reads a direct page from a zone with each quorum. It must take the round trip to the nearest replicas. */
  private checkDirectPage(located: LocatedKey, location: string): void {
    const { world, run } = this;
    const client = world.clients[0]!;
    const latencies = this.ownersOf(located)
      .map((node) => latencyBetween(world.config, location, world.preferenceLists.rackOf(node)))
      .sort((a, b) => a - b);
    for (const [index, latencyMs] of latencies.entries()) {
      const wanted = { ...pageOf(located), home: located.partition };
      const beganMs = world.nowMs;
      const onDone = (page: DirectPage | null): void => {
        const tookMs = world.nowMs - beganMs;
        if (page === null || page.declined.size > 0) return;
        const name = `a page of ${describeKey(located.key)} in ${location} took ${tookMs} ms`;
        const farthest = `although the farthest replica that it needs is ${latencyMs} ms away`;
        if (tookMs < 2 * latencyMs - 1) run.report('I25 zone latency', `${name}, ${farthest}`);
        if (latencies.some((other) => other > latencyMs && tookMs >= 2 * other))
          run.report('I26 nearest replicas', `${name}, ${farthest}`);
      };
      client.startRange(wanted, { ...settingsOf(located, index + 1), location }, onDone, () => {});
      world.runUntil(beganMs + 2 * TIMEOUT_MS, () => client.pendingCount === 0);
    }
  }

  /** Sends requests from a zone, with a quorum of all replicas in that zone. */
  private checkWithinZone(located: LocatedKey, location: string, local: boolean): void {
    const { preferenceLists, config } = this.world;
    const { length } = preferenceLists.inRack(
      located.partition,
      located.bucket.replication.n,
      location,
    );
    if (length === 0) return;
    const settings = { ...settingsOf(located, length, local), location };
    const checker = local ? 'I27 local quorum' : 'I26 nearest replicas';
    for (const operation of operations) {
      if (operation === 'put' && !local) continue;
      const tookMs = this.send(operation, located, settings, checker);
      if (tookMs < Math.min(config.zoneLatencyMs, ...Object.values(config.zoneLatencies ?? {})))
        continue;
      this.run.report(
        checker,
        `a ${operation} of ${describeKey(located.key)} in ${location} took ${tookMs} ms, although that zone has enough replicas`,
      );
    }
  }

  private checkReplicated(located: LocatedKey): void {
    const { world } = this;
    const { partition, key } = located;
    world.runUntil(world.nowMs + TIMEOUT_MS / 2);
    if (
      areReplicasEqual(this.ownersOf(located).map((node) => world.store(node).get(partition, key)))
    )
      return;
    this.run.report('I27 local quorum', `a write of ${describeKey(key)} did not reach all zones`);
  }

  private checkNodes(): void {
    for (const address of this.world.nodes) {
      const { id, counters, peers } = this.world.node(address);
      const { fallbackCount, hedgeCount } = counters;
      const suspected = peers.filter(({ slowCount, downCount }) => slowCount + downCount > 0);
      if (fallbackCount + hedgeCount + suspected.length === 0) continue;
      this.run.report(
        'I25 zone latency',
        `without any fault, node ${id} sent ${fallbackCount} hints, hedged ${hedgeCount} reads and marked ${suspected.length} peers as slow or down`,
      );
    }
  }

  private ownersOf({ partition, bucket }: LocatedKey) {
    return this.world.preferenceLists.of(partition, bucket.replication.n);
  }

  /** Runs a request, which must succeed on its first attempt. Returns its duration. */
  private send(
    operation: Operation,
    located: LocatedKey,
    settings: RequestSettings,
    checker: string,
  ): number {
    const { world, run } = this;
    const { partition, key } = located;
    const client = world.clients[0]!;
    const name = `a ${operation} of ${describeKey(key)}`;
    const beganMs = world.nowMs;
    const onDone = () => {};
    const onFailed = (error: RingletError) =>
      run.report(checker, `${name} failed: ${error.message}`);
    this.attemptCount = 0;
    this.pageCount = 0;
    if (operation === 'get') client.startGet(partition, key, 'quorum', settings, onDone, onFailed);
    else if (operation === 'scan') client.startScan(pageOf(located), settings, onDone, onFailed);
    else {
      const write = { value: Uint8Array.of(1), context: [], preferred: null, lastWriterWins: true };
      client.startPut(partition, key, write, settings, onDone, onFailed);
    }
    world.runUntil(beganMs + 2 * TIMEOUT_MS, () => client.pendingCount === 0);
    if (this.attemptCount > 1 || this.pageCount >= settings.replication.r) {
      run.report(
        checker,
        `${name} was hedged or retried, although the nodes that it needs are healthy`,
      );
    }
    return world.nowMs - beganMs;
  }
}

function settingsOf({ bucket }: LocatedKey, quorum: number, local = false): RequestSettings {
  const { n } = bucket.replication;
  const replication = { ...defaultReplication(n), n, r: quorum, w: quorum, local };
  return { replication, timeoutMs: TIMEOUT_MS, signal: null, required: [] };
}

/** Returns the request for a page that covers one key. */
export function pageOf({ partition, key }: Pick<LocatedKey, 'partition' | 'key'>): PageRequest {
  return {
    partitions: [partition],
    from: key,
    to: keyAfter(key),
    order: 'ascending',
    countMax: 1,
    bytesMax: 1024,
    content: 'values',
    wallMs: 0,
  };
}
