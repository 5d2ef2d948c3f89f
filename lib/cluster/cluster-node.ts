/** `cluster.node(id)`: a handle for stopping, restarting and monitoring one node. */

import type { ActorAddress } from '../core/base/address.ts';
import { invalidOption } from '../core/base/check.ts';
import { inspect } from '../core/base/console.ts';
import { rejectIfIgnored, rejectRestriction } from '../core/base/ignored-arguments.ts';
import { definePublicCalls, eachOf } from '../core/base/public-calls.ts';
import type { Clock } from '../core/base/yielding-calls.ts';
import { checkDiskDelay } from '../core/config/disk-delay.ts';
import type { Durability } from '../core/config/durability.ts';
import type { ClusterHost } from '../core/runtime/host.ts';
import { peerFiller } from './peer-stats.ts';

/** The part of a thread's statistics that holds the statistics of its nodes. */
export interface HostThreadStats<NodeStats> {
  /** The statistics of each node that runs on the thread. */
  readonly nodes: readonly NodeStats[];
}

/**
 * A handle for one node of a running cluster, used to kill, restart, pause or monitor it. All
 * methods reject with RINGLET_CLOSED after the cluster is closed, and with RINGLET_NODE_UNKNOWN
 * after the node has left the cluster.
 */
export class ClusterNode<NodeStats> {
  /** The node's id. */
  readonly id: string;
  private readonly address: ActorAddress;
  private readonly durability: Durability;
  private readonly time: Clock;
  private readonly host: ClusterHost<readonly HostThreadStats<NodeStats>[]>;

  static {
    const faults = ['kill', 'wipe', 'corrupt', 'pause', 'skewClock', 'slowDisk'] as const;
    const others = ['restart', 'resume', 'diskDelayMs', 'stats'] as const;
    definePublicCalls(
      ClusterNode.prototype,
      { clockOf: (node) => node.time },
      eachOf([...faults, ...others]),
    );
  }

  /** For internal use. Get an instance from `cluster.node(id)`. */
  constructor(
    id: string,
    address: ActorAddress,
    host: ClusterHost<readonly HostThreadStats<NodeStats>[]>,
    durability: Durability,
    time: Clock = {},
  ) {
    this.id = id;
    this.address = address;
    this.host = host;
    this.durability = durability;
    this.time = time;
  }

  /**
   * Whether the node is running. It is false after {@link kill}, and while the node is down because
   * its thread or store has failed.
   */
  get isUp(): boolean {
    return this.host.isUp(this.address);
  }

  /**
   * Stops the node immediately, like a crash. Uncommitted writes in its store are lost, and it
   * sends no more messages. The promise resolves when its files are closed.
   */
  kill(): Promise<void>;
  async kill(...args: unknown[]): Promise<void> {
    rejectIfIgnored('kill', args, 'It stops the node until restart().');
    await this.host.killNode(this.address);
  }

  /**
   * Starts the node from its store, and restarts its thread if that has exited. A running node is
   * killed first.
   *
   * @throws {RingletError} RINGLET_STORE_*, RINGLET_DATADIR_* or RINGLET_FORMAT_NEWER if its files
   * cannot be used, or have lost writes that the other nodes may not have. RINGLET_NODE_STOPPED
   * if it is stopped again while it is starting.
   */
  restart(): Promise<void>;
  async restart(...args: unknown[]): Promise<void> {
    rejectIfIgnored('restart', args, 'It restarts the node immediately with its files.');
    await this.host.restartNode(this.address);
  }

  /**
   * Kills the node and deletes its files, as if its disk had been replaced. After {@link restart},
   * it starts empty and recovers its records from the other nodes. Data that only this node had is
   * lost. If there may be any, the process warning `RINGLET_WRITES_AT_RISK` is emitted.
   *
   * @throws {RingletError} RINGLET_DATADIR if the files cannot be deleted, or if the node's
   * directory is missing because its disk is not mounted.
   */
  wipe(): Promise<void>;
  async wipe(...args: unknown[]): Promise<void> {
    rejectRestriction('wipe', 'deletes all files of the node', args);
    await this.host.wipeNode(this.address);
  }

  /**
   * Overwrites a random page of records in the node's store file with zeros, like a bad disk block.
   * The node restarts, salvages the rest of the file, and then gets the lost records from the other
   * nodes in the background. Records that only this node had are lost. A killed node runs briefly to
   * flush its log, and then stays down until {@link restart}.
   *
   * @throws {RingletError} RINGLET_FAULT_SPEC if the node has no records, or with
   * `durability: 'memory'`. RINGLET_DATADIR if its files are unavailable. RINGLET_NODE_STOPPED if it
   * is started or stopped concurrently.
   */
  corrupt(): Promise<void>;
  async corrupt(...args: unknown[]): Promise<void> {
    rejectRestriction('corrupt', "destroys a random page of the node's file", args);
    await this.host.corruptNode(this.address);
  }

  /**
   * Suspends the node, like a long GC pause. Its messages and timers wait until {@link resume}.
   * Messages that exceed the mailbox limits are rejected.
   *
   * @throws {RingletError} RINGLET_NODE_STOPPED if the node or its thread is not running.
   */
  pause(): Promise<void>;
  async pause(...args: unknown[]): Promise<void> {
    rejectIfIgnored('pause', args, 'It suspends the node until resume().');
    await this.host.pauseNode(this.address);
  }

  /**
   * Resumes the node after {@link pause}. It then processes the messages and timers that waited.
   *
   * @throws {RingletError} RINGLET_NODE_STOPPED if the node or its thread is not running.
   */
  async resume(): Promise<void> {
    await this.host.resumeNode(this.address);
  }

  /**
   * Shifts the node's wall clock to simulate clock skew, which affects last-writer-wins. The skew
   * lasts until the next call, even if the node restarts. Nodes whose clocks are ahead also
   * garbage-collect values with a TTL early. That permanently deletes live items, and an index may
   * miss the surviving items until the clocks are reset.
   *
   * @param skewMs The offset from the machine's clock in milliseconds. Negative values are behind
   * it.
   * @throws {RingletError} RINGLET_OPTION_INVALID
   */
  async skewClock(skewMs: number): Promise<void> {
    if (!Number.isFinite(skewMs)) {
      throw invalidOption('skewMs', skewMs, 'a finite number of milliseconds');
    }
    await this.host.skewClock(this.address, skewMs);
  }

  /**
   * Simulates a slow disk by delaying the node's fsyncs. The delay lasts until the next call, even
   * if the node is down or restarts. With `durability: 'normal'`, writes do not wait for fsyncs, so
   * it slows down only flushes and checkpoints.
   *
   * A restart waits for several fsyncs, and so can a write whose quorum needs a slow disk. Such a
   * write can time out even if the delay is shorter than its timeout. The delay also ends when
   * another process becomes the host of a shared directory.
   *
   * @param delayMs The time to add to each fsync, up to 10,000 ms. Pass 0 to remove the delay.
   * @throws {RingletError} RINGLET_OPTION_INVALID, or RINGLET_FAULT_SPEC with
   * `durability: 'memory'`.
   */
  async slowDisk(delayMs: number): Promise<void> {
    checkDiskDelay(delayMs, this.durability);
    await this.host.slowDisk(this.address, delayMs);
  }

  /** Returns the delay in milliseconds that {@link slowDisk} has set, or 0 if there is none. */
  async diskDelayMs(): Promise<number> {
    return this.host.diskDelayMs(this.address);
  }

  /** Returns the node's gauges and its counters since it started, or `null` while it is down. */
  async stats(): Promise<NodeStats | null> {
    const nodes = (await this.host.stats()).flatMap((thread) => thread.nodes);
    const own = nodes.find((node) => (node as { address?: unknown }).address === this.address);
    return own === undefined ? null : peerFiller(this.host)(own);
  }

  [inspect](): string {
    return `ClusterNode(${this.id}, ${this.isUp ? 'up' : 'down'})`;
  }
}
