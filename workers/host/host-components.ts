/**
 * Creates the components of the host, and connects them. It starts nothing.
 *
 * | File | Responsibility |
 * | --- | --- |
 * | `thread-fleet.ts` | Starts threads, and restarts them when they die |
 * | `thread-worker.ts`, `inline-thread.ts` | Runs a thread as a worker, or on the host's own thread |
 * | `node-supervisor.ts` | Starts nodes, and restarts them when they fail |
 * | `host-ring.ts` | Adds and removes nodes when the ring changes |
 * | `host-disks.ts` | Monitors data directories and disk redundancy |
 * | `host-network.ts` | Distributes link faults and message observers |
 * | `host-clients.ts` | Connects and notifies clients |
 * | `host-corruption.ts` | Injects corruption, and restarts nodes to salvage their files |
 * | `host-notices.ts` | Handles the notices of threads, and reports the status of nodes |
 * | `host-backups.ts` | Takes online backups |
 */

import { HostReadCaches } from '../../lib/client/host-read-caches.ts';
import { type ClusterConfig, threadCountOf } from '../../lib/core/config/cluster-config.ts';
import type { MembershipState } from '../../lib/core/ring/membership.ts';
import { DiskRedundancy } from '../../lib/core/runtime/disk-redundancy.ts';
import type { HostEvent } from '../../lib/core/runtime/host.ts';
import type { DataDirectory } from '../storage/directory/data-directory.ts';
import { randomNumber } from '../system/random.ts';
import type { ThreadWorker } from '../system/thread-worker.ts';
import type { StoreSettings } from '../transport/thread-messages.ts';
import { HostBackups } from './backup/host-backups.ts';
import { HostClients } from './host-clients.ts';
import { HostCorruption } from './host-corruption.ts';
import { HostDisks } from './host-disks.ts';
import { HostHistory } from './host-history.ts';
import { HostNetwork } from './host-network.ts';
import { HostNotices } from './host-notices.ts';
import { HostRing } from './host-ring.ts';
import { HostedNodes, HostPhase } from './host-state.ts';
import { HostVoided } from './host-voided.ts';
import { NodeSupervisor } from './node-supervisor.ts';
import type { StoreMigrations } from './store-migrations.ts';
import { ThreadFleet } from './thread-fleet.ts';

export interface ThreadHostOptions {
  readonly config: ClusterConfig;
  /** The membership that is known before any node has started. */
  readonly membership: MembershipState;
  readonly directory: DataDirectory;
  readonly onEvent: (event: HostEvent) => void;
  readonly migrations: StoreMigrations;
  readonly experiment: HostExperiment;
  /** Workers that were started in advance, which the `ThreadFleet` uses for its threads. */
  readonly workers: ThreadWorker[];
}

/** Settings of a host for experiments and tests. Applications cannot change them. */
export interface HostExperiment {
  /** Overrides for the settings with which the stores write. */
  readonly storeSettings?: Partial<StoreSettings>;
  /** The file that each thread loads, as a URL. @default `workers/thread/thread-entry.ts` */
  readonly threadEntry?: string;
}

export class HostComponents {
  readonly config: ClusterConfig;
  readonly directory: DataDirectory;
  readonly phase = new HostPhase();
  readonly memory: HostReadCaches;
  readonly nodes: HostedNodes;
  readonly threads: ThreadFleet;
  readonly network: HostNetwork;
  readonly clients: HostClients;
  readonly history: HostHistory;
  readonly supervisor: NodeSupervisor;
  readonly corruption: HostCorruption;
  readonly ring: HostRing;
  readonly disks: HostDisks;
  readonly notices: HostNotices;
  readonly backups: HostBackups;
  readonly voided: HostVoided;

  constructor(options: ThreadHostOptions) {
    const { config, directory, membership, experiment, onEvent, workers } = options;
    const { phase } = this;
    this.config = config;
    this.directory = directory;
    const { members } = directory.found;
    const threadCount = threadCountOf(config);
    const size = { bytesMax: config.limits.sharedBytesMax, nodeCount: members.length, threadCount };
    this.memory = new HostReadCaches(size.bytesMax === 0 ? null : size);
    const memory = this.memory.shared;
    const nodes = new HostedNodes(this.memory);
    this.nodes = nodes;
    const { reports, areSeveral, cluster } = directory.directories;
    for (const [index, { address, id }] of members.entries()) {
      const thread = areSeveral
        ? nodes.chooseThread(threadCount, reports, id)
        : index % threadCount;
      nodes.add(address, id, thread);
    }
    const threads = new ThreadFleet({
      config,
      workers,
      ...experiment,
      createTask: (index) => this.threadTask(index),
      onStarted: (thread) => {
        this.network.onThreadStarted(thread);
        this.clients.attachThread(thread);
      },
      onEnded: (index, cause, willRestart) => this.notices.onThreadEnded(index, cause, willRestart),
      onNotice: (notice) => this.notices.onNotice(notice),
      restartsThreads: () => phase.current === 'open',
    });
    this.threads = threads;
    this.network = new HostNetwork(config, this.memory, threads);
    this.network.setMembers(members);
    this.clients = new HostClients({
      config,
      memory,
      nodes,
      threads,
      ring: () => this.ring.latest.ring,
      faults: () => this.network.activeFaultCommands(),
      down: () => this.supervisor.downNodes,
      cursorKey: () => directory.directories.cluster.cursorKey ?? null,
    });
    this.history = new HostHistory(this.clients, this.network);
    const redundancy = new DiskRedundancy(cluster.cover);
    const shared = { config, directory, phase, nodes, threads, redundancy, onEvent };
    this.supervisor = new NodeSupervisor({
      ...shared,
      memory,
      migrations: options.migrations,
      storeSettings: experiment.storeSettings ?? {},
      ring: () => this.ring,
      onLowFactor: (found) => this.clients.onLowFactor(found),
      onStatus: (address, status, reason) => this.notices.onStatus(address, status, reason),
    });
    this.corruption = new HostCorruption({ ...shared, supervisor: this.supervisor });
    this.ring = new HostRing({
      ...shared,
      membership,
      supervisor: this.supervisor,
      threadCount,
      onNode: (address, threadIndex) => {
        const copies = memory.copies.get(address) ?? null;
        this.clients.notify({ type: 'node', address, threadIndex, copies });
        void this.disks.begin();
      },
      onMembers: (current) => this.network.setMembers(current),
      onRing: (ring) => {
        this.clients.notify({ type: 'ring', ring });
        this.disks.onStatus();
      },
    });
    this.disks = new HostDisks({
      ...shared,
      supervisor: this.supervisor,
      ring: () => this.ring.latest.ring,
      onExclusionChange: (address) => this.notices.onStatus(address, 'down', null),
    });
    const { network, clients, supervisor, ring, disks, corruption } = this;
    const { migrations } = options;
    this.notices = new HostNotices({
      ...shared,
      network,
      clients,
      supervisor,
      ring,
      disks,
      corruption,
      migrations,
    });
    this.voided = new HostVoided(shared);
    this.backups = new HostBackups({
      ...shared,
      supervisor,
      ring,
      disks,
      corruption,
      notices: this.notices,
    });
  }

  private threadTask(threadIndex: number) {
    const { config, directory } = this;
    const { clusterId, bootId } = directory;
    return {
      threadIndex,
      config,
      clusterId,
      bootId,
      threadOf: this.nodes.threadOf,
      nodeCount: this.nodes.count,
      randomSeed: randomNumber(),
      networkCommands: this.network.activeFaultCommands(),
      zones: this.network.zones,
    };
  }
}
