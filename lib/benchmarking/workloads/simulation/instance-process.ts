/**
 * One start of an instance. It sees its calls and requests, so that a fault can strike just before or after one.
 *
 * Invariants:
 * 1. A call that a fault delays keeps its place among the calls of its process.
 * 2. A map or a bucket is used only by the process that has opened it. Otherwise, a killed process would take
 *    the calls of another one with it.
 */
import { EventEmitter } from 'node:events';
import { isPromise } from 'node:util/types';
import { JobQueue } from '../../../adapters/jobs.ts';
import type { Trigger } from '../../../faults/fault.ts';
import { Cluster, type ClusterOptions } from '../../../index.ts';
import type { VirtualLoop } from '../../../simulator/real-host/virtual-loop.ts';
import { VirtualProcess } from '../../../simulator/real-host/virtual-process.ts';
import { misuseError, simulation } from '../current-simulation.ts';
import { apiOf, interceptMethod } from '../module/calls.ts';

interface PendingFault extends Trigger {
  strike(): void;
}

type TriggerKind = 'stop' | 'reset';

interface CountedFault extends PendingFault {
  readonly kind: TriggerKind;
  callCount: number;
}

/** These methods return an iterator at once, and send their requests later. */
const LAZY_METHODS = ['entries', 'items', 'keys', 'values', 'list'];

/** The instance that has opened each cluster, map and bucket. It is `null` for the maps and buckets of the benchmark. */
const openers = new WeakMap<object, InstanceProcess | null>();

/** The prototypes of the API's classes. It is empty until they are intercepted. */
const prototypes: object[] = [];

export function isOfApi(value: object): boolean {
  return prototypes.includes(Object.getPrototypeOf(value));
}

/** The depth of the calls on the stack. Those that Ringlet makes itself do not count. */
let depth = 0;

export class InstanceProcess extends VirtualProcess {
  /** This callback runs when the application ends its own process. */
  onExit: (reason: string) => void = () => {};
  /** The listeners that the application has added to `process`. */
  readonly events = new EventEmitter();
  private readonly connect: (options: ClusterOptions) => Promise<Cluster>;
  private readonly pending = new Map<TriggerKind, CountedFault>();
  /** It is set from the moment that a fault is due until the process runs again. */
  private gate: Promise<void> | null = null;

  /** Returns the instance whose code is running, if there is one. */
  static running(): InstanceProcess | undefined {
    const process = simulation?.process;
    return process instanceof InstanceProcess ? process : undefined;
  }

  constructor(loop: VirtualLoop, name: string, connect: InstanceProcess['connect']) {
    super(loop, name);
    this.connect = connect;
    this.hold(() => this.events.removeAllListeners());
  }

  get hasTrigger(): boolean {
    return this.pending.has('stop');
  }

  /** A process can wait for a reset of its connections and for a kill or a pause at once. */
  setTrigger(kind: TriggerKind, fault: PendingFault | undefined): void {
    if (fault === undefined) this.pending.delete(kind);
    else this.pending.set(kind, { ...fault, kind, callCount: 0 });
  }

  async open(options: ClusterOptions): Promise<Cluster> {
    const cluster = await this.connect(options);
    openers.set(cluster, this);
    return cluster;
  }

  intercept(call: () => unknown): unknown {
    const onResult = this.countCall();
    const result = this.afterFault(call);
    return onResult !== null && isPromise(result) ? result.finally(onResult) : result;
  }

  /** Counts a call that is about to be sent. If a fault waits for its result, this returns the function to call then. */
  countCall(): (() => Promise<unknown>) | null {
    const due = [...this.pending.values()].filter((one) => ++one.callCount === one.call);
    const strikeAll = (when: Trigger['when']) =>
      Promise.all(due.filter((one) => one.when === when).map((one) => this.strike(one)));
    if (due.length > 0) void strikeAll('before');
    return due.some(({ when }) => when === 'after') ? () => strikeAll('after') : null;
  }

  /** Sends a call at once, or after the fault that is due. */
  afterFault(send: () => unknown): unknown {
    return this.gate === null ? send() : this.gate.then(send);
  }

  /** Strikes in a task of its own, and resolves when the process runs again, which a killed one never does. */
  private strike(fault: CountedFault): Promise<void> {
    const { loop } = this;
    const strikeUnlessCanceled = (): void => {
      if (this.pending.get(fault.kind) !== fault) return;
      this.pending.delete(fault.kind);
      fault.strike();
    };
    loop.schedule(0, strikeUnlessCanceled, null);
    const { promise, resolve } = Promise.withResolvers<void>();
    const open = (): void => {
      this.gate = null;
      resolve();
    };
    loop.schedule(0, open, this);
    this.gate = promise;
    return promise;
  }
}

/** Passes the calls of the API through the running instance, for the rest of the process. Call it before `setup`. */
export function interceptApi(cluster: Cluster): void {
  if (prototypes.length > 0) return;
  for (const [prototype, methods] of apiOf(cluster)) {
    prototypes.push(prototype);
    for (const name of Object.keys(methods)) {
      interceptMethod(prototype, name, (target, call) => {
        const running = InstanceProcess.running();
        checkOpener(target, running);
        const counted = (): unknown => {
          depth++;
          try {
            return call();
          } finally {
            depth--;
          }
        };
        const isOwn = running !== undefined && depth === 0 && !LAZY_METHODS.includes(name);
        return isOwn ? running.intercept(counted) : counted();
      });
    }
  }
  for (const name of ['map', 'bucket']) {
    interceptMethod(Cluster.prototype, name, (target, open) => {
      const collection = open() as object;
      openers.set(collection, openers.get(target) ?? null);
      return collection;
    });
  }
  // The acknowledgment of a job is a call too, although the application does not make it.
  const { work } = JobQueue.prototype;
  JobQueue.prototype.work = function (handle, options) {
    const running = InstanceProcess.running();
    if (running === undefined || typeof handle !== 'function')
      return work.call(this, handle, options);
    const acknowledged: typeof handle = async (task, job) => {
      const result = await handle(task, job);
      await running.intercept(() => Promise.resolve());
      return result;
    };
    return work.call(this, acknowledged, options);
  };
}

/** Throws if a process uses an object that another process has opened. */
function checkOpener(target: object, running: InstanceProcess | undefined): void {
  if (!openers.has(target) && !(target instanceof Cluster)) return;
  const opener = openers.get(target) ?? null;
  if (opener === (running ?? null)) return;
  const user = running === undefined ? 'Code outside the instances' : `Instance ${running.name}`;
  const origin =
    opener === null
      ? 'outside the instances'
      : opener.name === running?.name
        ? 'before its restart'
        : `by ${opener.name}`;
  throw misuseError(
    `${user} used a cluster, map, bucket or queue that was opened ${origin}. Each process needs its own, so open it in \`start\`, in a file from \`load()\`, or from the \`cluster\` that the function receives.`,
  );
}
