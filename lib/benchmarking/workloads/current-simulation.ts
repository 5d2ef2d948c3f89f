/** The simulation that this process is running. It is separate, so that other runs do not load the simulator. */
import type { Timing } from '../../core/base/time.ts';
import type { Fault, SimulatedFault } from '../../faults/fault.ts';
import type { Cluster, ClusterOptions } from '../../index.ts';
import type { VirtualNetwork } from '../../simulator/real-host/node-api/virtual-network.ts';
import type { RequestObserver } from './simulation/network/framing.ts';
import type { Services } from './simulation/network/services.ts';

/** See `network/application-io.ts`. */
interface ApplicationIo {
  readonly network: VirtualNetwork;
  readonly services: Services;
  observer: RequestObserver | null;
  watchAddons(): void;
  isOfFault(error: Error): boolean;
  inject(fault: SimulatedFault, nodeIds: readonly string[]): Promise<void>;
  undos(): Fault[];
}

/** See `simulation.ts`. */
interface RunningSimulation {
  readonly clock: Timing;
  readonly fingerprint: string;
  readonly isOutside: boolean;
  /** The instance of a workload module whose code is running, if any. */
  readonly instance: string | null;
  readonly process: object;
  /** The sockets and services of a workload module. It is `null` without one. */
  readonly io: ApplicationIo | null;
  onRealIo: () => void;
  onMisuse: (error: Error) => void;
  withHostedCluster<T>(options: ClusterOptions, work: (cluster: Cluster) => Promise<T>): Promise<T>;
  /** Call this before a workload module is imported. */
  admitModule(): void;
  begin(): Promise<void>;
  /** Runs code that is no part of the simulation with the real clocks and the real `process`. */
  asReal<T>(work: () => T): T;
  hold<T>(io: Promise<T>): Promise<T>;
  awaitRealIo(): Promise<void>;
}

/** The simulation of `--simulated`, or `null` in real time. */
export let simulation: RunningSimulation | null = null;

export function setSimulation(current: RunningSimulation | null): void {
  simulation = current;
}

/** Returns an error to throw. It also ends the benchmark, because a retry loop of the module could swallow it. */
export function misuseError(message: string): Error {
  const error = new Error(message);
  simulation?.onMisuse(error);
  return error;
}

/** Unwinds the stack of an instance that has exited. It is not a failure of the module. */
export class ProcessExit extends Error {}

const { now } = Date;

/** Returns the real date, also during a simulation. */
export function realDate(): Date {
  return new Date(now());
}
