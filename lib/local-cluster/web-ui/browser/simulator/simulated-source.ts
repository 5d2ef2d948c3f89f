/**
 * Connects the web UI to a simulated cluster that runs in the browser. The cluster's virtual clock
 * advances at the speed of real time.
 */
import { nodeAddress, splitRecordKey } from '../../../../core/base/address.ts';
import { storedKeys } from '../../../../simulator/internal.ts';
import { SimulatedCluster, type TraceOptions } from '../../../../simulator.ts';
import { ActivityLog } from '../../activity-log.ts';
import { type CallTarget, createCalls, effectsOf } from '../../calls.ts';
import {
  ClusterWatch,
  type WatchedCluster,
  type WatchedNode,
  type WatchedThread,
} from '../../cluster-watch.ts';
import type { ViewSource } from '../../view.ts';
import { SimulatedLoad } from './simulated-load.ts';

const VIEW_MS = 400;
const STEP_MS = 20;
/**
 * The maximum virtual time by which one timer tick advances the simulation. After the browser tab
 * was suspended, the simulation therefore skips the missed time instead of running through it.
 */
const STEP_MS_MAX = 1000;
/** The settings of a healthy link. */
const links = { latencyMs: 0.5, jitterMs: 1 };

const browserTime = {
  get nowMs() {
    return performance.now();
  },
  get wallMs() {
    return Date.now();
  },
};

export function openSimulatedSource(): ViewSource {
  const options = {
    seed: Date.now(),
    clients: 4,
    syncMs: 2,
    links,
    // Short probe intervals make the failure detector react quickly to the user's actions.
    background: { probeMs: 200, idleProbeMs: 500, downMs: 1000 },
  };
  const company = { createFaults: () => null, watch: null, isEndless: true };
  const cluster = SimulatedCluster.openWith(options, company);
  const load = new SimulatedLoad(cluster);
  const activityLog = new ActivityLog(cluster.events, browserTime);
  const watch = new ClusterWatch(watched(cluster, load), activityLog, browserTime);
  const calls = createCalls(targetOf(cluster), browserTime);
  passTime(cluster);
  return {
    impossible: ['join', 'leave'],
    watch(listener) {
      const timer = setInterval(async () => listener(await watch.read()), VIEW_MS);
      return () => clearInterval(timer);
    },
    call(name, argument, code) {
      const run = () => calls[name](argument as never) as Promise<never>;
      return code === undefined ? run() : activityLog.record(code, run, effectsOf(name, argument));
    },
  };
}

async function passTime(cluster: SimulatedCluster): Promise<never> {
  let lastMs = performance.now();
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, STEP_MS));
    const nowMs = performance.now();
    await cluster.run(Math.min(nowMs - lastMs, STEP_MS_MAX));
    lastMs = nowMs;
  }
}

function watched(cluster: SimulatedCluster, load: SimulatedLoad): WatchedCluster<WatchedThread> {
  const { config, events, network, nodeIds, world } = cluster;
  const addresses = nodeIds.map((_, index) => nodeAddress(index));
  const statsOf = (node: (typeof addresses)[0]): WatchedNode => {
    const { state, mailbox } = world.cell(node);
    const { peers, counters, transfers } = world.node(node);
    return {
      id: world.nameOf(node),
      state,
      peers,
      counters,
      transfers: transfers.list(),
      mailboxCount: mailbox.count,
      mailboxTakenCount: mailbox.takenCount,
    };
  };
  return {
    config,
    events,
    network,
    nodeIds,
    node: (id) => cluster.node(id),
    ring: () => ({
      owners: Array.from({ length: world.ring.partitionCount }, (_, partition) =>
        world.preferenceLists
          .of(partition as Parameters<typeof world.preferenceLists.of>[0], config.replication.n)
          .map((node) => world.nameOf(node)),
      ),
    }),
    stats: async () => [
      { nodes: addresses.filter((node) => world.isUp(node)).map((node) => statsOf(node)) },
    ],
    metricFamilies: async () => load.metrics,
  };
}

/** Adapts a simulated cluster to the interface that the panels' calls need. */
function targetOf(cluster: SimulatedCluster): CallTarget {
  const { config, network, nodeIds, world } = cluster;
  const namesOf = async (wanted: string) => {
    const all = storedKeys(world).map(({ key }) => splitRecordKey(key));
    const names = all.filter(({ kind }) => kind === wanted).map(({ name }) => name);
    return [...new Set(names)].sort();
  };
  return {
    config,
    nodeIds,
    ring: () => ({ members: [] }),
    network: {
      faults: () => network.faults(),
      partition: (groups) => network.partition(groups),
      block: (from, to) => network.block(from, to),
      unblock: (from, to) => network.unblock(from, to),
      link: (from, to) => network.link(from, to),
      async heal() {
        await network.heal();
        await network.setDefault(links);
      },
    },
    get wallMs() {
      return cluster.wallMs;
    },
    node: (id) => cluster.node(id),
    bucket: (name, options) => cluster.bucket(name, options),
    map: (name, options) => cluster.map(name, options),
    buckets: () => namesOf('bucket'),
    maps: () => namesOf('map'),
    replicas: (bucket, key) => cluster.replicas(bucket, key),
    preferenceList: (bucket, key) => cluster.preferenceList(bucket, key),
    trace: <T>(work: () => T | Promise<T>, options?: TraceOptions) =>
      cluster.trace(() => {
        // A simulated cluster traces all of its clients, so tracing is switched off for those that
        // generate the load.
        for (const client of world.clients.slice(1)) client.trace(null);
        return work();
      }, options),
  };
}
