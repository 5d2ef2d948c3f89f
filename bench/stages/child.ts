/**
 * The part of the harness that runs in a side's process. The process either runs one stage and sends
 * its result, or stays alive and responds to the commands of `side-processes.ts`.
 */
import { reportMemoryLimit, resetHeapFlags } from '../footprint/container.ts';
import type { StageSetup } from './stage.ts';

/** The functions that a parent process can call by name. Arguments and results are sent as JSON. */
export type Commands = Record<string, (...args: never[]) => unknown> & { close(): unknown };

/** Returns the setup that the parent has passed. The process exits when the parent disconnects. */
export function readSetup<Setup>(): Setup {
  process.on('disconnect', () => process.exit());
  return JSON.parse(process.argv[2]!);
}

/** Returns the setup of a stage, and simulates its container if it has one. */
export function readStageSetup<Setup extends StageSetup>(): Setup {
  const setup = readSetup<Setup>();
  if (setup.containerMiB > 0) {
    resetHeapFlags();
    reportMemoryLimit(setup.containerMiB);
  }
  return setup;
}

/** Tells the parent that this process is ready, and responds to each command. An error ends the process. */
export function serveCommands(commands: Commands): void {
  process.on('message', async ([name, ...args]: [string, ...never[]]) => {
    process.send!((await commands[name]!(...args)) ?? null);
  });
  process.send!('ready');
}

/** Returns the CPU time that all threads of this process have used. */
export function readCpuMicros(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}
