/**
 * Calls the code of a workload module, and turns its hangs and uncaught errors into input errors.
 * It stays active until the process exits, because the module's timers may do so too.
 *
 * Invariant: every call settles, or the process exits with a message. All calls share one timer, which
 * times the oldest of them. The others may just be waiting behind it in the queue of an overloaded store.
 */

import { isMainThread } from 'node:worker_threads';
import { type Linked, RequestList } from '../../../../workers/internal.ts';
import { asSentence, isRingletError } from '../../../core/errors.ts';
import { InputError } from '../../../terminal/exit.ts';
import { ProcessExit, simulation } from '../current-simulation.ts';
import { defaultTimeouts } from './definition.ts';
import type { WorkloadSource } from './source.ts';
import { setRealInterval, startWatchdog, TICK_MS } from './watchdog.ts';

const IMPORT_TIMEOUT_MS = 30_000;

const REAL_IO_ADVICE =
  'In a simulation, code can wait for timers, sockets, file reads, crypto and zlib, but not for a native addon or another thread. Use its synchronous functions.';

/** A part of the module that can be called. */
export interface Step {
  /** The subject of messages, such as `setup()`. */
  readonly label: string;
  /** The member that sets the time limit. It is `null` for the import, whose limit is fixed. */
  readonly limit: keyof typeof defaultTimeouts | null;
}

interface Call extends Linked<Call> {
  readonly step: Step;
  readonly reject: (error: InputError) => void;
  tickCount: number;
}

/** A module has thrown an error or hung while its operations were running, so a fault may have provoked that. */
export class OperationError extends InputError {}

/** The supervisors of the loaded modules, and the one that has most recently called its module. */
const supervisors: Supervisor[] = [];
let latest: Supervisor;
let isFirst = true;

/** Attributes an event of the whole process to a module: by its stack if possible, or else to the one that is running. */
function supervisorOf(error: unknown = new Error()): Supervisor {
  const all = [latest, ...supervisors];
  return (
    all.find(({ source }) => source.hasFrameIn(error)) ??
    all.find(({ source }) => source.positionOf(error) !== '') ??
    latest
  );
}

const listeners = new Map<string, (error: unknown) => void>([
  ['unhandledRejection', (error) => supervisorOf(error).onStray('an unawaited promise', error)],
  ['uncaughtException', (error) => supervisorOf(error).onStray('a callback', error)],
]);

export class Supervisor {
  timeouts = defaultTimeouts;
  /** The first error that ends the benchmark. */
  failure: InputError | null = null;
  /** True once a call has been rejected with {@link failure}. */
  isFailureReported = false;
  /** Returns true if a fault of the last `limitMs` may explain a call that has not finished. The call then gets more time. */
  excusesHang: ((limitMs: number) => boolean) | null = null;
  /** Names the likely causes of a hang in a simulation. */
  hangAdvice = REAL_IO_ADVICE;
  readonly source: WorkloadSource;
  private readonly name: string;
  /** The calls in flight. A `Set` would keep finished calls alive until the next full GC. */
  private calls = new RequestList<Call>();
  private timer: NodeJS.Timeout;

  constructor(name: string, source: WorkloadSource) {
    this.name = name;
    this.source = source;
    // This timer also keeps the process alive while it waits for a promise that never settles.
    this.timer = setRealInterval(() => this.tick(), TICK_MS);
    if (isFirst && isMainThread) startWatchdog((ms) => supervisorOf().checkBlocked(ms));
    if (isFirst) process.exit = () => supervisorOf().failForExit();
    isFirst = false;
    if (supervisors.length === 0)
      for (const [event, listener] of listeners) process.on(event, listener);
    supervisors.push(this);
    if (simulation === null) return;
    simulation.onMisuse = (error) => {
      const owner = supervisorOf(error);
      owner.fail(`the code failed${owner.source.describe(error)}`);
    };
  }

  static closeAll(): void {
    for (const [event, listener] of listeners) process.off(event, listener);
    for (const { timer, source } of supervisors.splice(0)) {
      clearInterval(timer);
      source.close();
    }
  }

  /** Measures the time limits in the virtual time of a simulation, if there is one, and detects real I/O. */
  followSimulation(): void {
    if (simulation === null) return;
    clearInterval(this.timer);
    this.timer = setInterval(() => this.tick(), TICK_MS);
    simulation.onRealIo = () => supervisorOf().failForRealIo('the code');
  }

  private failForExit(): never {
    this.fail(
      `the code${this.source.positionOf(new Error())} called process.exit(). Only an instance in a simulation can exit, so use \`start\` and --simulated, or throw an error.`,
    );
    throw new ProcessExit('The workload module called process.exit()');
  }

  private failForRealIo(label: string): void {
    this.fail(
      `${label}${this.source.positionOf(new Error())} waited for real I/O. ${REAL_IO_ADVICE}`,
    );
  }

  /**
   * Settles as `work` does, unless the workload fails first.
   * @param expectedOf Returns the error to reject with if the benchmark can continue, or else `null`.
   */
  call<T>(
    step: Step,
    work: () => T,
    expectedOf?: (error: unknown) => Error | null,
  ): Promise<Awaited<T>> {
    const { promise, resolve, reject } = Promise.withResolvers<Awaited<T>>();
    const call = { step, reject, tickCount: 0, previous: null, next: null };
    // A failure replaces the list, and the call must leave the one that it joined.
    const { calls } = this;
    calls.add(call);
    latest = this;
    void (async () => {
      try {
        const result = await work();
        if (simulation?.isOutside) this.failForRealIo(step.label);
        resolve(result);
      } catch (error) {
        reject(expectedOf?.(error) ?? this.failWith(step.label, error));
      }
      calls.remove(call);
    })();
    return promise;
  }

  throwIfFailed(): void {
    if (this.failure === null) return;
    this.isFailureReported = true;
    throw this.failure;
  }

  private failWith(label: string, error: unknown): InputError {
    // Later errors are ignored, so that they do not interrupt the teardown.
    return this.failure ?? this.fail(`${label} failed${this.source.describe(error)}`, label);
  }

  /** @param label The part that has failed, unless the module is simply invalid. */
  private fail(problem: string, label?: string): InputError {
    // A client may have given up on a server that the simulation does not have.
    if (label !== undefined) simulation?.io?.network.checkWaiting();
    const error = this.errorOf(problem);
    const isInRun = label !== undefined && !['the import', 'setup()', 'start()'].includes(label);
    this.failure ??= isInRun ? new OperationError(error.message) : error;
    this.isFailureReported ||= this.calls.count > 0;
    for (const call of this.calls.all()) call.reject(this.failure);
    this.calls = new RequestList();
    return this.failure;
  }

  onStray(label: string, error: unknown): void {
    // A timer that the module has left running may use a cluster whose benchmark is over.
    if (!isRingletError(error, 'RINGLET_CLOSED') && !(error instanceof ProcessExit))
      this.failWith(simulation?.instance ? `${label} on ${simulation.instance}` : label, error);
  }

  private tick(): void {
    const call = this.calls.first;
    if (call === null) return;
    const { label, limit } = call.step;
    const limitMs = this.limitMsOf(limit);
    if (call.tickCount++ * TICK_MS < limitMs) return;
    if (this.excusesHang?.(limitMs)) {
      call.tickCount = 0;
      return;
    }
    const problem = `${label} did not finish within ${limitMs} ms. ${adviceFor(limit)}`;
    if (simulation === null || limit === null) this.fail(problem);
    // Virtual time can pass faster than a file is read.
    else
      void simulation.awaitRealIo().then(() => this.fail(`${problem} ${this.hangAdvice}`, label));
  }

  private checkBlocked(blockedMs: number): InputError | null {
    const position = this.source.positionOf(new Error());
    const call = this.calls.all().at(-1);
    if (call === undefined && position === '') return null;
    const limit = call === undefined ? 'operationTimeoutMs' : call.step.limit;
    const limitMs = this.limitMsOf(limit);
    if (blockedMs <= limitMs) return null;
    return this.errorOf(
      `the code${position} blocked the event loop for more than ${limitMs} ms. Check for an endless loop. ${adviceFor(limit)}`,
    );
  }

  private limitMsOf(limit: Step['limit']): number {
    return limit === null ? IMPORT_TIMEOUT_MS : this.timeouts[limit];
  }

  private errorOf(problem: string): InputError {
    return new InputError(asSentence(`Workload ${this.name}: ${problem}`));
  }
}

function adviceFor(limit: Step['limit']): string {
  if (limit === null) return 'Move slow work, and any wait for DynamoDB or Redis, into setup().';
  return `If it needs more time, raise \`${limit}\` in the workload.`;
}
