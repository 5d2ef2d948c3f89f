/**
 * Opens a cluster: resolves the options, opens the data folder, and starts the threads and a
 * client. Everything that needs the native module is imported through this file, so that the
 * Node.js version can be checked before it loads.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import fs from 'node:fs';
import { availableParallelism } from 'node:os';
import type { Client } from '../../lib/api/client/client.ts';
import { WriteQueue } from '../../lib/api/client/write-queue.ts';
import type { ClusterEnvironment, ClusterItems } from '../../lib/api/cluster/cluster.ts';
import type { TraceRecorder } from '../../lib/api/cluster/tracing.ts';
import type { OwnItems } from '../../lib/api/map/item-access.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import type { ClusterOptions } from '../../lib/core/config/cluster-options.ts';
import { defaultReplication, resolveReplication } from '../../lib/core/config/replication.ts';
import { resolveConfig } from '../../lib/core/config/resolve-config.ts';
import { adviceOf, isRingletError, problemOf, RingletError } from '../../lib/core/errors.ts';
import { foundMembership } from '../../lib/core/ring/membership.ts';
import type { Ring } from '../../lib/core/ring/ring.ts';
import type { ClusterHost, HostEvent } from '../../lib/core/runtime/host.ts';
import { foundingRing } from '../directory/cluster-file.ts';
import type { ShapeOptions } from '../directory/cluster-search.ts';
import {
  type DataDirectory,
  openDataDirectory,
  openMissingDirectory,
} from '../directory/data-directory.ts';
import { removeAbandonedDirectories } from '../directory/held-directory.ts';
import { awaitOwnerExits } from '../directory/hold-cluster.ts';
import { hostTime } from '../system/host-time.ts';
import { randomNumber } from '../system/random.ts';
import type { RequestLatencies } from '../transport/request-latencies.ts';
import type { ThreadStats } from '../transport/thread-messages.ts';
import { warnOfListenerError } from './listener-errors.ts';
import { type HostExperiment, ThreadHost } from './thread-host.ts';
import { endWorkers, startWorkers, type ThreadWorker } from './thread-worker.ts';

// `Cluster` loads these through this module. An import of their own would split the built package
// into more files, all of which every application would have to load.
export { deleteOldBackups, nextBackupPath } from './backup-retention.ts';

/** What `Cluster` asks of its host beyond what the simulator has too. */
export interface HostHandle
  extends ClusterHost<ThreadStats[]>,
    Pick<ThreadHost, 'openClientPort' | 'backUp' | 'diskReport'> {}

/** The parts of a running cluster. Closing the host closes all of them. */
export interface OpenedHost {
  readonly config: ClusterConfig;
  readonly host: HostHandle;
  readonly environment: ClusterEnvironment;
  /** The latencies of the environment's own client. */
  readonly latencies: RequestLatencies;
  /** The path of the data folder. */
  readonly dataDir: string;
  /** The items of maps, if they are not to be opened for the environment's client. */
  readonly items?: ClusterItems;
  /** Clients in other threads change items through this. */
  readonly serveItems?: (items: OwnItems) => void;
  /** Events from the time before an application could add a listener. */
  readonly openEvents: readonly HostEvent[];
  /** Called with every later event. */
  readonly listeners: Set<(event: HostEvent) => void>;
}

/** A cluster whose nodes run in this process. */
export interface OpenedThreads extends OpenedHost {
  readonly host: ThreadHost;
}

/**
 * Opens the folder, the threads, the nodes and a client.
 *
 * @param workers Were started for these options.
 * @throws {RingletError} as `Cluster.open`; nothing is left open
 */
export async function openHost(
  options: ClusterOptions,
  experiment: HostExperiment = {},
  workers = startWorkers(options, experiment.threadEntry),
): Promise<OpenedThreads> {
  let started: StartedHost | undefined;
  try {
    const directory = await openDirectory(options);
    started = await startHost(options, directory, experiment, workers);
    const { config, ring, host, openEvents, listeners } = started;
    const { client, latencies } = await host.openClient();
    if (config.dataDir === null)
      void hostTime.sleep(REMOVAL_DELAY_MS, true).then(() => removeAbandonedDirectories());
    return {
      config,
      host,
      latencies,
      dataDir: directory.path,
      environment: environmentOf(config, ring, client),
      serveItems: (items) => {
        host.clients.items = items;
      },
      openEvents,
      listeners,
    };
  } catch (error) {
    await started?.host.close().catch(() => {});
    throw error;
  } finally {
    // Those that are left: the folder has fewer nodes than the options, or cannot be opened.
    await endWorkers(workers);
  }
}

/** The parts that the buckets and maps of a client use. */
export function environmentOf(
  { limits, replication, requestTimeoutMs }: ClusterConfig,
  ring: Ring,
  client: Client,
): ClusterEnvironment {
  return {
    client,
    ring,
    limits,
    replication,
    requestTimeoutMs,
    time: hostTime,
    queue: new WriteQueue(hostTime, limits.clientHeldBytesMax),
    traceScope: new AsyncLocalStorage<TraceRecorder>(),
    onListenerError: warnOfListenerError,
    random: new Prng(randomNumber()),
  };
}

/**
 * Opens and locks the data folder of these options.
 *
 * @throws {RingletError} as `Cluster.open`
 */
async function openDirectory(options: ClusterOptions): Promise<DataDirectory> {
  const config = resolveConfig(options, surroundings());
  const shape = shapeOptionsOf(options);
  try {
    return await openWhenFree(config, shape);
  } catch (error) {
    const isOfDirectory =
      isRingletError(error, 'RINGLET_DATADIR') || isRingletError(error, 'RINGLET_DISK_FULL');
    // Many containers have no folder that can be written to, and this cluster would have no files there.
    const isNeeded = config.dataDir !== null || config.durability !== 'memory';
    if (isNeeded || !isOfDirectory) throw error;
    return openMissingDirectory(shape);
  }
}

/** What a folder must have, and what a new one gets. */
export function shapeOptionsOf(options: ClusterOptions): ShapeOptions {
  const config = resolveConfig(options, surroundings());
  const { seed, partitions, nodes, replication, create } = config;
  return {
    create,
    shape: { seed, partitions, nodes, replicationFactor: replication.n },
    asked: (['seed', 'partitions', 'nodes'] as const).filter((name) => options[name] !== undefined),
  };
}

function surroundings() {
  return { coreCount: availableParallelism(), randomSeed: randomNumber() };
}

/** The nodes of a folder, which run on threads of this process. */
export interface StartedHost extends Pick<OpenedHost, 'config' | 'openEvents' | 'listeners'> {
  readonly host: ThreadHost;
  readonly ring: Ring;
}

/**
 * Starts threads and nodes.
 *
 * @param directory Is closed with the host, or if that cannot start.
 */
export async function startHost(
  options: ClusterOptions,
  directory: DataDirectory,
  experiment: HostExperiment,
  workers: ThreadWorker[],
): Promise<StartedHost> {
  try {
    const { dataDir } = resolveConfig(options, surroundings());
    const own = { dataDir: dataDir ?? undefined, ...optionsOf(directory, options) };
    const config = resolveConfig({ ...options, ...own }, surroundings());
    const { shape, found } = directory;
    const membership = found.membership ?? foundMembership(foundingRing(shape)).state;
    const { ring } = membership;
    const listeners = new Set<(event: HostEvent) => void>();
    const openEvents: HostEvent[] = [];
    let isOpen = false;
    const onEvent = (event: HostEvent) => {
      if (!isOpen) openEvents.push(event);
      for (const listener of listeners) listener(event);
    };
    const host = await ThreadHost.open({
      config,
      membership,
      directory,
      onEvent,
      experiment,
      workers,
    });
    isOpen = true;
    return { config, host, ring, openEvents, listeners };
  } catch (error) {
    directory.close();
    throw error;
  }
}

/** From the opening until folders of others are removed. The first requests do not wait for that. */
const REMOVAL_DELAY_MS = 1000;

/** The pause between two attempts to lock a folder that is still open. */
const LOCK_RETRY_MS = 50;

/** Opens the folder. If another process has it open, waits for up to `lockTimeoutMs`. */
async function openWhenFree(
  { dataDir, lockTimeoutMs }: ClusterConfig,
  options: ShapeOptions,
): Promise<DataDirectory> {
  const endMs = hostTime.nowMs + lockTimeoutMs;
  for (;;) {
    try {
      if (dataDir === null) return openDataDirectory(null, options);
      const exitedOwners = await awaitOwnerExits(dataDir, options);
      return openDataDirectory(dataDir, options, { exitedOwners });
    } catch (error) {
      if (!isRingletError(error, 'RINGLET_DATADIR_LOCKED')) throw error;
      if (hostTime.nowMs >= endMs) throw isLink(dataDir) ? linkError(error) : error;
    }
    await hostTime.sleep(LOCK_RETRY_MS);
  }
}

function isLink(name: string | null): boolean {
  return name !== null && fs.lstatSync(name, { throwIfNoEntry: false })?.isSymbolicLink() === true;
}

/**
 * A locked folder that was named by a link has an error code of its own, on which applications may
 * rely.
 */
function linkError(error: RingletError): RingletError {
  const problem = `The \`dataDir\` is a symbolic link to a directory that is in use. ${problemOf(error)}`;
  return new RingletError('RINGLET_DATADIR_LINK', problem, {
    cause: error,
    advice: adviceOf(error),
  });
}

/** The options that an existing folder determines: its shape and its present nodes. */
function optionsOf(
  { shape, found, directories }: DataDirectory,
  { threads, replication = {} }: ClusterOptions,
): ClusterOptions {
  const { seed, partitions } = shape;
  const staying = found.members.filter(({ weight }) => weight > 0);
  const nodes = staying.map(({ id, weight, rack }) => {
    return {
      id,
      weight,
      rack,
      folder: directories.areSeveral ? directories.pathOf(id) : undefined,
    };
  });
  return {
    seed,
    partitions,
    nodes,
    // The number of copies stays, however many nodes there are now.
    replication: resolveReplication(replication, {
      ...defaultReplication(nodes.length),
      n: shape.replicationFactor,
    }),
    // Nodes may have left since the option was written.
    ...(threads !== undefined && { threads: Math.min(threads, nodes.length) }),
  };
}
