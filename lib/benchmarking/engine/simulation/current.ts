/** The simulation that this process is running. It is separate, so that other runs do not load the simulator. */
import type { Simulation } from './simulation.ts';

/** The simulation of `--simulated`, or `null` in real time. */
export let simulation: Simulation | null = null;

export function setSimulation(current: Simulation | null): void {
  simulation = current;
}

const { now } = Date;

/** Returns the real date, also during a simulation. */
export function realDate(): Date {
  return new Date(now());
}
