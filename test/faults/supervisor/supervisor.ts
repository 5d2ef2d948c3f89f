/**
 * Supervises the workload processes of one cluster, and passes their log entries to the checker.
 *
 * Invariants: every wait fails after `waitMsMax` of net time (see `NetClock`), or as soon as a process
 * exits unexpectedly. No process outlives the supervisor.
 */
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { findOwner } from '../../../workers/storage/directory/directory-lock.ts';
import { WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import { NetClock } from '../../helpers/runner/net-clock.ts';
import { AckLog, type Entry } from './ack-log.ts';
import { Child } from './child.ts';
import type { Report } from './report.ts';

const POLL_MS = 5;

export class Supervisor implements AsyncDisposable {
  readonly directory: string;
  readonly dataDir: string;
  readonly random: Prng;
  readonly report: Report;
  readonly log: AckLog;
  /** Additional environment variables for new processes. */
  readonly env: Record<string, string> = {};
  readonly listeners: ((entry: Entry) => void)[] = [];
  /** The resources to release at the end, after all processes have been sent SIGKILL. */
  readonly resources = new AsyncDisposableStack();
  readonly clock: NetClock = this.resources.use(new NetClock());
  waitMsMax: number = WAIT_MS_MAX;
  private readonly workload: URL;
  private readonly unreaped = new Set<Child>();
  private readonly failure = new AbortController();
  private readonly waits = new Set<(error: unknown) => void>();
  private readonly poller = setInterval(() => this.readLog(), POLL_MS);
  private spawnCount = 0;

  constructor(workload: URL, directory: string, random: Prng, report: Report) {
    this.workload = workload;
    this.directory = directory;
    this.dataDir = path.join(directory, 'data');
    this.random = random;
    this.report = report;
    this.log = new AckLog(path.join(directory, 'acknowledgments.log'));
    // Processes must be killed before their disks are unmounted, or they could write below them.
    process.prependListener('exit', this.killAll);
  }

  /** The running processes, oldest first. */
  get children(): Child[] {
    return [...this.unreaped].filter(({ state }) => state === 'running');
  }

  /** Starts a workload process, and waits until it accepts commands. */
  async spawn(settings: object, isContained = false): Promise<Child> {
    const name = `${isContained ? 'c' : 'p'}${this.spawnCount++}`;
    const words = [`${this.random.uint32()}`, JSON.stringify(settings)];
    const child = new Child(this, this.workload, name, words, isContained);
    this.unreaped.add(child);
    void child.exited.then(() => this.unreaped.delete(child));
    await this.wait(child.ready, `${name} to start`);
    return child;
  }

  /** Starts processes until `count` are running, and returns the new ones. */
  spawnUpTo(count: number, settings: object): Promise<Child[]> {
    const length = count - this.children.length;
    return Promise.all(Array.from({ length }, () => this.spawn(settings)));
  }

  askAll<Result = void>(command: string, children = this.children): Promise<Result[]> {
    return Promise.all(children.map((child) => child.ask<Result>(command)));
  }

  /**
   * Finds the process that runs the nodes by its open files. The lock file is only the fallback,
   * because it may be missing and does not identify a process in a container.
   */
  findHost(dataDir = this.dataDir): Promise<Child> {
    const isHost = (child: Child) =>
      process.platform === 'linux'
        ? child.hasStoreIn(dataDir)
        : child.pid === findOwner(dataDir)?.pid;
    return this.until(() => this.children.find(isHost), 'a process to become the host');
  }

  /** Lets the workload run for a random time. */
  runUpTo(durationMsMax: number): Promise<void> {
    return sleep(this.random.int(durationMsMax));
  }

  /** Waits for a promise, and then brings the checker up to date. */
  wait<Result>(promise: Promise<Result>, what: string): Promise<Result> {
    const { promise: failed, reject } = Promise.withResolvers<never>();
    const timer = this.clock.timeout(this.waitMsMax, () => reject(timeoutOf(what, this.waitMsMax)));
    this.waits.add(reject);
    if (this.failure.signal.aborted) reject(this.failure.signal.reason);
    const result = Promise.race([failed, promise]).finally(() => {
      timer[Symbol.dispose]();
      this.waits.delete(reject);
      this.readLog();
      this.failure.signal.throwIfAborted();
    });
    // The caller may inject another fault before it awaits the result.
    result.catch(() => {});
    return result;
  }

  /** Polls until `find` returns a truthy value. */
  async until<Found>(
    find: () => Found | undefined,
    what: string,
    pollMs = POLL_MS,
  ): Promise<Found> {
    for (const isOver = this.clock.deadline(this.waitMsMax); !isOver(); ) {
      this.readLog();
      this.failure.signal.throwIfAborted();
      const found = find();
      if (found) return found;
      await sleep(pollMs);
    }
    throw timeoutOf(what, this.waitMsMax);
  }

  /** Fails all current and future waits. */
  abort(error: unknown): void {
    this.failure.abort(error);
    for (const reject of this.waits) reject(error);
  }

  /** Passes the new log entries to the listeners. */
  readLog(): void {
    if (this.resources.disposed) return;
    try {
      for (const entry of this.log.readNew()) {
        const [, problem] = /^problem (.*)/.exec(entry.text) ?? [];
        if (problem !== undefined) this.report.fail(`${entry.process}: ${problem}`);
        else for (const listener of this.listeners) listener(entry);
      }
    } catch (error) {
      this.abort(error);
    }
  }

  private readonly killAll = (): void => {
    for (const child of this.unreaped) void child.stop('kill');
  };

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.poller);
    this.abort(new Error('the supervisor has stopped'));
    this.killAll();
    // A process that is blocked on a frozen disk exits only after the disk is released.
    await this.resources.disposeAsync();
    await Promise.all([...this.unreaped].map(({ exited }) => exited));
    process.off('exit', this.killAll);
    fs.closeSync(this.log.descriptor);
  }
}

function timeoutOf(what: string, waitedMs: number): Error {
  return new Error(`timed out after ${waitedMs / 1000} s while waiting for ${what}`);
}
