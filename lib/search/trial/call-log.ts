/** Records the calls that a workload module makes, each with its instance, its operation, its line and its outcome. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { types } from 'node:util';
import { hostTime } from '../../../workers/system/host-time.ts';
import { simulation } from '../../benchmarking/workloads/current-simulation.ts';
import {
  type CallObserver,
  type Calls,
  currentCalls,
  type OperationObserver,
} from '../../benchmarking/workloads/module/calls.ts';
import { ringletErrorIn } from '../../benchmarking/workloads/module/completion.ts';
import type { WorkloadSource } from '../../benchmarking/workloads/module/source.ts';
import type { RequestObserver } from '../../benchmarking/workloads/simulation/network/framing.ts';
import { preciseWallMsOf } from '../../core/base/time.ts';
import { isRingletError, messageOf } from '../../core/errors.ts';
import { type Collection, collectionOf, followKeys, itemKeyOf, type Touched } from './call-keys.ts';
import { outcomeOf, RequestCalls } from './request-calls.ts';
import { resultOf, shown } from './value-text.ts';

/** One execution of an operation, or one attempt of a job. */
export interface Execution {
  /** The name of the operation, as in `deposit`. */
  readonly name: string;
  /** Its name in a story, such as `deposit #12`. Operations are numbered in the order in which they start. */
  readonly label: string;
  /** The instance in which it runs, or `null` outside of instances. */
  readonly instance: string | null;
  readonly startMs: number;
  /** It is infinite while the execution runs, and if its instance was killed. */
  endMs: number;
  /** The message of the error with which it has ended. */
  error: string | null;
  /** True if that error is neither a `RingletError` nor caused by one. In an operation, such an error ends the run. */
  isErrorUnexpected: boolean;
  /** For a job, the number of this attempt according to the queue. */
  readonly attempt?: number;
}

export interface ModuleCall extends Touched {
  /** The execution that made the call, or `null` for other background work. */
  readonly operation: Execution | null;
  /** The instance that made the call, or `null` outside of instances. */
  readonly instance: string | null;
  /** The file and the line, as in `app.mts:14`. */
  readonly position: string;
  /**
   * The name of the method, or `attempt` for a run of a job's handler. A request has the name of the closest
   * method of a map, or `request` if a process has sent it to itself.
   */
  readonly method: string;
  readonly target: Collection & { readonly key: unknown };
  /** The collection and the first argument, as in `accounts 'ann'`. */
  readonly subject: string;
  /** The call as it was made, as in `accounts.set('ann', 5)`. */
  readonly text: string;
  /** The Unix times of the start and the end. The end is infinite while the call is in flight. */
  readonly startMs: number;
  endMs: number;
  /** The ranks of the start and the end among all starts and ends, which order those of one instant. */
  readonly startRank: number;
  endRank: number;
  result: string;
  /** The time to live that a Redis command has set. */
  readonly ttlMs?: number;
  /** How often the call has run a function among its arguments. */
  callbackCount: number;
  /** The skew of the instance's clock if the call has passed or stored a reading of that clock, and otherwise 0. */
  skewMs: number;
  error: { readonly code: string; readonly message: string; readonly isUnknown: boolean } | null;
}

type Start = Pick<ModuleCall, 'operation' | 'position' | 'method' | 'target' | 'subject' | 'text'>;

/** The frames between the observer and the code that has made a call. */
const OWN_FRAME_COUNT = 2;

/** A smaller skew cannot be told from the time that a call takes. */
const SKEW_MS_MIN = 10;

export class CallLog {
  readonly calls: ModuleCall[] = [];
  private readonly source: WorkloadSource;
  private readonly executions = new Map<Calls, Execution>();
  private readonly attempt = new AsyncLocalStorage<Execution>();
  private readonly requests = new RequestCalls();
  /** The Redis commands whose connection has closed before their reply, and that have not been resent. */
  private readonly unanswered = new Set<ModuleCall>();
  private attemptCount = 0;
  private rank = 0;

  constructor(source: WorkloadSource) {
    this.source = source;
  }

  get nowMs(): number {
    return preciseWallMsOf(hostTime);
  }

  /** The executions of operations, including those that have made no call, in the order in which they started. */
  get operations(): Execution[] {
    return [...this.executions.values()];
  }

  readonly observeOperation: OperationObserver = (calls, operation) => () => {
    const execution = this.createExecution(calls.name, this.executions.size + 1);
    this.executions.set(calls, execution);
    return runUntilEnd(operation, (...errors) => this.endExecution(execution, errors));
  };

  readonly observe: CallObserver = ({ calls, collection: object, method, args }) => {
    const frames = new Error().stack!.split('\n').slice(1 + OWN_FRAME_COUNT);
    // Outside an operation, only the direct caller tells a module's calls from those of Ringlet itself.
    const stack = (calls === undefined ? frames.slice(0, 1) : frames).join('\n');
    const position = this.source
      .positionOf(Object.assign(new Error(), { stack }))
      .replace(' at ', '');
    if (calls === undefined && position === '') return null;
    const collection = collectionOf(object);
    if (method === 'work') {
      if (typeof args[0] === 'function')
        args[0] = this.followHandler(args[0], collection, position);
      return null;
    }
    const { name } = collection;
    const texts = args.map((one) => shown(one));
    if (method === 'transaction' && Array.isArray(args[0])) texts[0] = describeItems(args[0]);
    const call = this.begin({
      operation: this.attempt.getStore() ?? (calls && this.executions.get(calls)) ?? null,
      ...{ position, method, target: { ...collection, key: args[0] } },
      subject: typeof args[0] === 'function' || args.length === 0 ? name : `${name} ${texts[0]}`,
      text: `${name}.${method}(${texts.join(', ')})`,
    });
    this.noteClockReading(call, args);
    for (const [index, callback] of args.entries()) {
      if (typeof callback !== 'function' || !['transaction', 'update'].includes(method)) continue;
      args[index] = new Proxy(callback, {
        apply: (...given) => {
          call.callbackCount += 1;
          const value: unknown = Reflect.apply(...given);
          this.noteClockReading(call, [value]);
          return value;
        },
      });
    }
    const onReturned = followKeys(call, collection, method, args);
    return (returned) => {
      onReturned(returned);
      this.endWith(call, returned);
    };
  };

  readonly observeRequest: RequestObserver = (request, origin, isOwn) => {
    const { touches, ...described } = this.requests.describe(request, isOwn);
    const position = this.source.positionOf(origin.errorOf('')).replace(' at ', '');
    const calls = origin.runInAsyncScope(currentCalls);
    const operation =
      origin.runInAsyncScope(() => this.attempt.getStore()) ??
      (calls && this.executions.get(calls)) ??
      null;
    // A Redis client sends its queued commands when it has connected, in the async context of that connection.
    const isQueued = position === '' && 'command' in request;
    const first = isQueued ? this.takeUnanswered(described.text) : { operation, position };
    const call = this.begin({
      ...described,
      operation: first?.operation ?? null,
      position: first?.position ?? '',
    });
    call.touches.push(...touches);
    return (reply) => {
      if (reply === null && 'command' in request) this.unanswered.add(call);
      this.end(call, outcomeOf(reply));
    };
  };

  /** A client resends its commands in their order. */
  private takeUnanswered(text: string): ModuleCall | undefined {
    const first = [...this.unanswered].find(
      (one) => one.text === text && one.instance === simulation!.instance,
    );
    this.unanswered.delete(first!);
    return first;
  }

  private createExecution(name: string, number: number): Execution {
    return {
      ...{ name, label: `${name} #${number}`, instance: simulation?.instance ?? null },
      ...{ startMs: this.nowMs, endMs: Number.POSITIVE_INFINITY },
      ...{ error: null, isErrorUnexpected: false },
    };
  }

  private endExecution(execution: Execution, errors: readonly unknown[]): void {
    execution.endMs = this.nowMs;
    execution.error = errors.length === 0 ? null : messageOf(errors[0]);
    execution.isErrorUnexpected = errors.length > 0 && ringletErrorIn(errors[0]) === null;
  }

  /** Records each run of a job's handler as a call, and as the execution to which its own calls belong. */
  private followHandler(handle: object, queue: Collection, position: string): unknown {
    return new Proxy(handle as () => unknown, {
      apply: (handler, self, given) => {
        const [task, { id, attempt }] = given;
        const operation = {
          ...this.createExecution(`${queue.name} job`, ++this.attemptCount),
          attempt,
        };
        const item = itemKeyOf(queue, id);
        const call = this.begin({
          ...{ operation, position, method: 'attempt', target: item, subject: item.subject },
          text: `the handler of job ${shown(id)} with ${shown(task)}`,
        });
        call.touches.push({ ...item, isWrite: false, detail: '' });
        const end = (...errors: unknown[]): void => {
          this.endExecution(operation, errors);
          this.end(call, errors.length === 0 ? {} : { error: errorOf(errors[0]) });
        };
        return runUntilEnd(
          () => this.attempt.run(operation, () => Reflect.apply(handler, self, given)),
          end,
        );
      },
    });
  }

  private begin(start: Start): ModuleCall {
    const call: ModuleCall = {
      ...start,
      ...{ instance: simulation?.instance ?? null, touches: [], ranges: [] },
      ...{ startMs: this.nowMs, endMs: Number.POSITIVE_INFINITY, callbackCount: 0, skewMs: 0 },
      ...{ startRank: this.rank++, endRank: Number.POSITIVE_INFINITY, result: '', error: null },
    };
    this.calls.push(call);
    return call;
  }

  private endWith(call: ModuleCall, returned: unknown): void {
    if (!types.isPromise(returned)) this.end(call, {});
    else
      returned.then(
        (result) => this.end(call, { result: resultOf(result, call.method) }),
        (error: unknown) => this.end(call, { error: errorOf(error) }),
      );
  }

  private end(call: ModuleCall, outcome: Partial<ModuleCall>): void {
    Object.assign(call, outcome, { endMs: this.nowMs, endRank: this.rank++ });
  }

  private noteClockReading(call: ModuleCall, values: readonly unknown[]): void {
    const clockMs = Date.now();
    const skewMs = clockMs - Math.floor(this.nowMs);
    if (Math.abs(skewMs) < SKEW_MS_MIN) return;
    if (timesIn(values, 3).some((ms) => Math.abs(ms - clockMs) < Math.abs(skewMs) / 2))
      call.skewMs = skewMs;
  }
}

/** Returns what `work` returns. When it has finished, `end` receives its error, if there is one. */
function runUntilEnd<T>(work: () => T, end: (...errors: unknown[]) => void): T {
  try {
    const returned = work();
    if (types.isPromise(returned)) returned.then(() => end(), end);
    else end();
    return returned;
  } catch (error) {
    end(error);
    throw error;
  }
}

function errorOf(error: unknown): ModuleCall['error'] {
  const message = messageOf(error);
  return isRingletError(error)
    ? { code: error.code, message, isUnknown: !error.definite }
    : { code: shown(message), message, isUnknown: false };
}

/** Returns the items of a transaction, as in `[stock 'pen', sales 'pen']`. */
function describeItems(items: readonly unknown[]): string {
  const texts = items
    .slice(0, 3)
    .map((item) => (Array.isArray(item) ? `${item[0]?.name} ${shown(item[1])}` : shown(item)));
  return `[${[...texts, ...(items.length > texts.length ? ['…'] : [])].join(', ')}]`;
}

/** Returns the numbers and dates in a value, which may be Unix times. It runs no getters. */
function timesIn(value: unknown, depth: number): number[] {
  if (typeof value === 'number' || types.isDate(value)) return [Number(value)];
  if (typeof value === 'string') return /^\d{4}-\d\d-\d\dT/.test(value) ? [Date.parse(value)] : [];
  if (typeof value !== 'object' || value === null || depth === 0 || ArrayBuffer.isView(value))
    return [];
  return Object.values(Object.getOwnPropertyDescriptors(value)).flatMap((property) =>
    timesIn(property.value, depth - 1),
  );
}
