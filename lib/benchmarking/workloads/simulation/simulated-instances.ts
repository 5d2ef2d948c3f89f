/**
 * Runs the instances of a workload module as virtual processes, and applies their faults.
 *
 * Invariants:
 * 1. Each start is a new process, with its own client and its own copies of the loaded files.
 * 2. An operation ends with a `RingletError` if its instance is killed, so it counts as failed.
 */
import { setMaxListeners } from 'node:events';
import type { Fault } from '../../../faults/fault.ts';
import type { NamedFault } from '../../../faults/processes.ts';
import { type Cluster, type ClusterOptions, RingletError } from '../../../index.ts';
import type { VirtualMachine } from '../../../simulator/real-host/virtual-machine.ts';
import { simulation } from '../current-simulation.ts';
import { redirectOpening } from '../instances/cluster-opening.ts';
import {
  type Instances,
  type InstancesOptions,
  START_STEP,
  type StartedInstance,
} from '../instances/instances.ts';
import { ringletErrorIn } from '../module/completion.ts';
import { InstanceProcess } from './instance-process.ts';
import { OutsideWorld } from './outside-world.ts';

/** A start that fails with a `RingletError` is repeated after this time, as a process supervisor would do. */
const RESPAWN_MS = 500;
/** After the run, when no fault remains, this many failed starts end the benchmark. */
const ATTEMPT_COUNT_MAX = 20;

const SHARING_ADVICE =
  'A killed instance releases no lock and fires no timer, so also check what the instances share: packages, the state, and the variables of the workload module.';

const FIRST_PID = 1001;

interface Slot {
  readonly name: string;
  process: InstanceProcess;
  stop: AbortController;
  /** It is `null` until `start` has returned. */
  own: StartedInstance | null;
  /** How the process has ended by itself, as in `called process.exit()`. */
  exit: string | null;
}

export class SimulatedInstances implements Instances {
  private readonly machine: VirtualMachine;
  private readonly options: InstancesOptions;
  private readonly connect: (options: ClusterOptions) => Promise<Cluster>;
  private readonly slots = new Map<string, Slot>();
  private readonly starting = new Set<Promise<void>>();
  private attemptsLeft = Number.POSITIVE_INFINITY;
  private startCount = 0;
  private runCount = 0;
  private isClosed = false;

  constructor(
    machine: VirtualMachine,
    options: InstancesOptions,
    connect: SimulatedInstances['connect'],
  ) {
    this.machine = machine;
    this.options = options;
    this.connect = connect;
    redirectOpening((given) => InstanceProcess.running()?.open(given));
    options.supervisor.hangAdvice = SHARING_ADVICE;
  }

  share(state: unknown, cluster: Cluster): unknown {
    return new OutsideWorld(this.machine.loop, this.machine.process, cluster).adopt(state);
  }

  async start(): Promise<void> {
    for (const name of this.options.names)
      await this.options.supervisor.call(START_STEP, () => this.startIn(this.spawn(name)));
  }

  async run(work: (own: StartedInstance) => Promise<void>, name?: string): Promise<void> {
    const up = [...this.slots.values()].filter(
      (slot) => slot.own !== null && slot.name === (name ?? slot.name),
    );
    // Like a load balancer with health checks, this avoids a paused instance while another one runs.
    const running = up.filter(({ process }) => process.state === 'running');
    const candidates = running.length > 0 ? running : up;
    const slot = candidates[this.runCount++ % candidates.length];
    if (slot === undefined)
      throw new RingletError('RINGLET_UNAVAILABLE', 'No instance is up', { definite: true });
    const { own } = slot;
    await this.callIn(slot, () => work(own!));
  }

  async ready(): Promise<void> {
    this.attemptsLeft = ATTEMPT_COUNT_MAX;
    for (const { process } of this.slots.values()) process.setTrigger('reset', undefined);
    await Promise.all(this.starting);
    this.options.supervisor.throwIfFailed();
  }

  async abort(): Promise<void> {
    this.isClosed = true;
    const running = [...this.slots.values()].filter(({ process }) => process.state === 'running');
    await Promise.allSettled(running.map((slot) => this.callIn(slot, () => slot.stop.abort())));
  }

  close(): void {
    for (const slot of this.slots.values()) this.kill(slot);
  }

  /** Returns at once. Any later event but `skew` and `reset` cancels a fault that is still waiting for its call. */
  apply(fault: NamedFault, name: string, onStrike: () => void): void {
    const slot = this.slots.get(name)!;
    const strike = (): void => {
      onStrike();
      if (fault.type === 'kill') this.kill(slot);
      else if (fault.type === 'restart') this.restart(slot);
      else if (fault.type === 'freeze') slot.process.pause();
      else if (fault.type === 'thaw') slot.process.resume();
      else if (fault.type === 'reset') simulation!.io!.network.reset(slot.process);
      else if (fault.type === 'skew') slot.process.skewMs = fault.ms;
    };
    const trigger = 'trigger' in fault ? fault.trigger : undefined;
    if (fault.type !== 'skew')
      slot.process.setTrigger(
        fault.type === 'reset' ? 'reset' : 'stop',
        trigger && { ...trigger, strike },
      );
    if (trigger === undefined) strike();
  }

  undos(): Fault[] {
    return [...this.slots.values()].flatMap(({ name, process }): Fault[] => {
      const { state, skewMs, hasTrigger } = process;
      const names = [name];
      return [
        ...(skewMs === 0 ? [] : [{ type: 'skew', names, ms: 0 } as const]),
        ...(state === 'killed' ? [{ type: 'restart', names } as const] : []),
        ...(state === 'paused' || (state === 'running' && hasTrigger)
          ? [{ type: 'thaw', names } as const]
          : []),
      ];
    });
  }

  private spawn(name: string): Slot {
    const process = new InstanceProcess(this.machine.loop, name, this.connect);
    process.pid = FIRST_PID + this.startCount++;
    process.skewMs = this.slots.get(name)?.process.skewMs ?? 0;
    const slot = { name, process, stop: new AbortController(), own: null, exit: null };
    process.onExit = (reason) => this.onExit(slot, reason);
    setMaxListeners(0, slot.stop.signal);
    this.slots.set(name, slot);
    return slot;
  }

  private async startIn(slot: Slot, delayMs = 0): Promise<void> {
    const own = await this.callIn(slot, async () => {
      await this.machine.loop.sleep(delayMs);
      const resources = { cluster: await slot.process.open({}), signal: slot.stop.signal };
      return { ...resources, instance: await this.options.start(slot.name, resources) };
    });
    if (slot.process.state !== 'killed') slot.own = own;
  }

  private kill(slot: Slot): void {
    slot.own = null;
    slot.process.kill();
  }

  /** An instance that exits while it starts has failed to start, which its caller handles. */
  private onExit(slot: Slot, reason: string): void {
    const wasUp = slot.own !== null;
    if (slot.process.state !== 'killed') slot.exit = reason;
    this.kill(slot);
    const restart = (): void => {
      if (this.slots.get(slot.name) === slot && !this.isClosed) this.restart(slot, RESPAWN_MS);
    };
    if (wasUp) this.machine.loop.schedule(0, restart, null);
  }

  private restart(former: Slot, delayMs = 0): void {
    this.kill(former);
    const starting = this.startUntilUp(this.spawn(former.name), delayMs);
    this.starting.add(starting);
    void starting.then(() => this.starting.delete(starting));
  }

  /** It never rejects, because the supervisor keeps the error that ends the benchmark. */
  private async startUntilUp(first: Slot, firstDelayMs: number): Promise<void> {
    const { supervisor } = this.options;
    const step = { ...START_STEP, label: 'start() after a crash' };
    const expectedOf = (error: unknown) => (this.attemptsLeft-- > 0 ? ringletErrorIn(error) : null);
    for (
      let slot = first, delayMs = firstDelayMs;
      ;
      slot = this.spawn(slot.name), delayMs = RESPAWN_MS
    ) {
      await supervisor.call(step, () => this.startIn(slot, delayMs), expectedOf).catch(() => {});
      const isKilled = slot.process.state === 'killed' && slot.exit === null;
      if (slot.own !== null || isKilled || this.slots.get(slot.name) !== slot || supervisor.failure)
        return;
      this.kill(slot);
    }
  }

  private callIn<T>(slot: Slot, work: () => T): Promise<Awaited<T>> {
    const checked = async (): Promise<Awaited<T>> => {
      try {
        return await work();
      } finally {
        if (simulation?.isOutside) simulation.onRealIo();
      }
    };
    return slot.process.call(
      checked,
      () =>
        new RingletError(
          'RINGLET_INTERRUPTED',
          `Instance ${slot.name} ${slot.exit ?? 'was killed'}`,
          { definite: false },
        ),
    );
  }
}
