/**
 * Finds the host process of a shared directory, or makes this process the host. The directory's lock
 * decides the election, and the ranks of the clients (`successors.ts`) decide which one tries first.
 */
import type { ClusterConfig } from '../../lib/core/config/cluster-config.ts';
import type { ClusterOptions } from '../../lib/core/config/cluster-options.ts';
import { isRingletError, problemOf, quote, RingletError } from '../../lib/core/errors.ts';
import { hostClosedError } from '../host/host-state.ts';
import { lockedError } from '../storage/directory/directory-lock.ts';
import { hostTime } from '../system/host-time.ts';
import type { ClusterLocation } from './cluster-location.ts';
import { InProcessHost } from './in-process-host.ts';
import { ProcessClient } from './process-client.ts';

/** The interval between attempts to find or become the host. */
export const POLL_MS = 10;

/**
 * How long to wait for the lock holder to start listening. A process that does not share the
 * directory never does.
 */
export const LISTEN_MS_MAX = 1000;

/**
 * How long to wait for the lock holder to write its owner record, which it cannot do on a full
 * disk.
 */
const NAME_MS_MAX = 10_000;

/**
 * How long a process that may not be the host waits for a host, unless `requestTimeoutMs` is set.
 */
export const HOST_MS_MAX = 5000;

export const CONTROL_TIMEOUT_MS = 20_000;

export class HostElection {
  private readonly location: ClusterLocation;
  private options: ClusterOptions;
  private readonly openedMs = hostTime.nowMs;
  /**
   * How long this process lets other client processes try to become the host first in the current
   * failover.
   */
  private yieldMs = 0;
  /**
   * The time since which no host has been listening, or `null` while the last host may still be
   * shutting down.
   */
  private vacantMs: number | null = null;
  /**
   * The time at which the most urgent waiting request has used half of its timeout. This process
   * then stops waiting for other processes to become the host, and tries itself.
   */
  private urgentMs = Number.POSITIVE_INFINITY;
  /** Aborted on close, to cancel the wait for a host that is slow to start or shut down. */
  private readonly closing = new AbortController();

  constructor(location: ClusterLocation, options: ClusterOptions) {
    this.location = location;
    this.options = options;
  }

  /** Starts an election in which other processes may try first for `yieldMs`. */
  onHostLost(yieldMs: number): void {
    this.yieldMs = yieldMs;
    this.vacantMs = null;
  }

  /** Shortens the wait for other processes, because a request with this timeout needs a host. */
  onRequestWaiting(timeoutMs: number): void {
    this.urgentMs = Math.min(this.urgentMs, hostTime.nowMs + timeoutMs / 2);
  }

  /** Notes the new host. If it has the durability `full`, this process keeps that after a failover. */
  onHostFound({ durability }: ClusterConfig): void {
    if (durability === 'full') this.options = { ...this.options, durability };
    this.urgentMs = Number.POSITIVE_INFINITY;
  }

  close(): void {
    this.closing.abort();
  }

  /**
   * Connects to the host process, or becomes the host if the directory is free.
   *
   * @param endMs The deadline for waiting on a lock holder that does not share the directory.
   */
  async find(endMs: number): Promise<ProcessClient | InProcessHost> {
    const { options, location } = this;
    await location.probe();
    for (;;) {
      if (this.closing.signal.aborted) throw hostClosedError();
      location.choose();
      const { directory } = location;
      // The socket is tried before the lock, because an attempt to lock a directory that is in use
      // blocks this thread.
      const client = InProcessHost.isIn(directory) ? null : await this.joinAny();
      // Another cluster object in this process may have become the host in the meantime, and is
      // reached without a socket.
      if (InProcessHost.isIn(directory)) client?.close();
      else if (client !== null) {
        this.checkSameCluster(client);
        return client;
      }
      if (!InProcessHost.isIn(directory) && !this.mayHostNow(endMs)) {
        await hostTime.sleep(POLL_MS);
        continue;
      }
      const found = await InProcessHost.open(directory, options, location.clusterId).catch(
        (error: unknown) => error,
      );
      if (found instanceof InProcessHost) return found;
      if (!isRingletError(found, 'RINGLET_DATADIR_LOCKED')) throw found;
      this.checkMayWait(found, endMs);
      await hostTime.sleep(POLL_MS);
    }
  }

  /** Connects to the host process through the chosen directory, or else through another one. */
  private async joinAny(): Promise<ProcessClient | null> {
    let client = await this.join(this.location.directory);
    if (client !== null) return client;
    for (const directory of this.location.alternatives)
      if (!InProcessHost.isIn(directory)) client ??= await this.join(directory);
    return client;
  }

  /** Connects to the host process. The timeout is extended while that process migrates stores. */
  private async join(directory: string): Promise<ProcessClient | null> {
    const timeoutMs = this.options.controlTimeoutMs ?? CONTROL_TIMEOUT_MS;
    for (let lastState = ''; ; ) {
      try {
        return await ProcessClient.join(directory, timeoutMs, {
          mayHost: this.mayTakeOver,
          ageMs: hostTime.nowMs - this.openedMs,
          signal: this.closing.signal,
        });
      } catch (error) {
        if (!isRingletError(error, 'RINGLET_TIMEOUT')) throw error;
        const state = this.location.migrationState(directory);
        if (state === lastState) throw error;
        lastState = state;
      }
    }
  }

  /**
   * True if this process may become the host. It must run as the same user as the last host,
   * because files created by another user, such as root, would lock that user out.
   */
  private get mayTakeOver(): boolean {
    const { host = true } = this.options;
    return host && this.location.isOfSameUser;
  }

  /**
   * Returns whether this process should try to become the host now, or keep waiting.
   *
   * @throws {RingletError} RINGLET_UNAVAILABLE if it may not be the host and none has appeared by
   * `endMs`, RINGLET_DATADIR_LOCKED
   */
  private mayHostNow(endMs: number): boolean {
    const { host = true } = this.options;
    this.vacantMs ??= hostTime.nowMs;
    // Only a failover requires this process to run as the same operating system user as the last
    // host. The initial open does not.
    if (this.location.clusterId === null ? host : this.mayTakeOver) {
      return hostTime.nowMs >= Math.min(this.vacantMs + this.yieldMs, this.urgentMs);
    }
    if (hostTime.nowMs < endMs) return false;
    const name = quote(this.location.directory);
    if (this.location.hasOwner) {
      if (this.location.sharing !== 'no') {
        this.checkMayWait(lockedError(this.location.directory, 'another process'), endMs);
        return false;
      }
      throw new RingletError(
        'RINGLET_DATADIR_LOCKED',
        `Cannot use ${name}: another process has opened the data directory without sharing it`,
        { advice: 'Open it with `shared: true` in that process too, or stop that process.' },
      );
    }
    // The message does not name the option `host`, because commands set it without the user's request.
    const reason = host
      ? 'it runs as a different user than the last host'
      : 'it has opened the directory only as a client';
    const problem = `The data directory ${name} has no host process, and this process cannot become the host because ${reason}`;
    const advice =
      'Start the process that runs the nodes, then retry. If that was a command such as `ringlet export`, let it finish before you start the next one.';
    throw new RingletError('RINGLET_UNAVAILABLE', problem, { definite: true, advice });
  }

  /**
   * Decides whether to keep waiting for the process that holds the lock. If that process shares the
   * directory, the wait is extended by `controlTimeoutMs`, because it may be slow to listen on a
   * busy machine.
   *
   * @throws {RingletError} RINGLET_DATADIR_LOCKED
   */
  private checkMayWait(locked: RingletError, endMs: number): void {
    const waitedMs = hostTime.nowMs - endMs;
    if (waitedMs < 0) return;
    const { sharing } = this.location;
    if (sharing === null && waitedMs < NAME_MS_MAX) return;
    if (sharing === 'yes') {
      const { controlTimeoutMs = CONTROL_TIMEOUT_MS } = this.options;
      if (waitedMs < controlTimeoutMs) return;
      const problem = `${problemOf(locked)}, which shares it but has not accepted a connection within ${controlTimeoutMs} ms`;
      const advice =
        'Check that the process is not suspended, and that it runs on this machine as the same user. To wait longer, raise `lockTimeoutMs`.';
      throw new RingletError('RINGLET_DATADIR_LOCKED', problem, { cause: locked, advice });
    }
    if (sharing !== 'impossible') throw locked;
    const problem = `${problemOf(locked)}, which cannot share it because the file system does not support Unix domain sockets`;
    const advice =
      'Move the data directory to a local file system, or use it from one process at a time.';
    throw new RingletError('RINGLET_DATADIR_LOCKED', problem, { cause: locked, advice });
  }

  /**
   * Checks that a new host runs the cluster that this process originally opened.
   *
   * @throws {RingletError} RINGLET_DATADIR if the directory now contains a different cluster
   */
  private checkSameCluster(client: ProcessClient): void {
    try {
      this.location.checkSameCluster();
    } catch (error) {
      client.close();
      throw error;
    }
  }
}
