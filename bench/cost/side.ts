/**
 * A side of a comparison: one store that runs a workload in its own processes and its own
 * directory. The processes live for the whole trial, and are idle between the side's turns.
 *
 * Invariant: all CPU time that the processes use after the side has started is charged to one of
 * its turns. A store therefore gains nothing by deferring work until a turn has ended.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { generateLoad } from '../stages/load.ts';
import { closeAll, SideProcess } from '../stages/side-processes.ts';
import type { Parameters } from './cases.ts';
import type { CostCommands, ProcessSetup, Steps, Store } from './side-process.ts';
import { WebClient } from './workloads/web-client.ts';

export interface SideSetup {
  readonly label: string;
  readonly store: Store;
  readonly parameters: Parameters;
  /** The Node.js options of the side's processes. */
  readonly execArgv: readonly string[];
}

/** The result of one turn of one side. */
export interface Turn {
  /** The number of operations. */
  readonly count: number;
  readonly seconds: number;
  /** The CPU time of all threads of all processes since the side's previous turn. */
  readonly cpuMicros: number;
}

/** The pause after a turn, in which a store finishes its work before the next side starts. */
const SETTLE_MS = 20;

export class Side {
  readonly setup: SideSetup;
  private readonly children: readonly SideProcess<CostCommands>[];
  /** The client that sends the load if the processes are web servers. */
  private client: WebClient | null = null;
  private nextOperation = 0;
  private chargedMicros = 0;

  private constructor(setup: SideSetup, children: readonly SideProcess<CostCommands>[]) {
    this.setup = setup;
    this.children = children;
  }

  /** Starts the side's processes, and waits until the workload's data is loaded. */
  static async start(setup: SideSetup): Promise<Side> {
    const { store, parameters, execArgv } = setup;
    const file = new URL('./side-process.ts', import.meta.url);
    const env = { ...process.env, TMPDIR: fs.mkdtempSync(path.join(os.tmpdir(), 's')) };
    const start = (isFirst: boolean) => {
      const given: ProcessSetup = { ...parameters, store, isFirst };
      return SideProcess.start<CostCommands>(file, given, { env, execArgv: [...execArgv] });
    };
    const first = await start(true);
    const others = Array.from({ length: parameters.processes - 1 }, () => start(false));
    const side = new Side(setup, [first, ...(await Promise.all(others))]);
    if (parameters.workload === 'web') {
      side.client = new WebClient(await side.askAll((child) => child.ask('port')), parameters.size);
    }
    await side.takeCpuMicros();
    return side;
  }

  get pids(): number[] {
    return this.children.map(({ pid }) => pid);
  }

  /** Performs about `count` operations, which are divided equally among the processes. */
  async takeTurn(count: number): Promise<Turn> {
    const { processes, inFlight } = this.setup.parameters;
    const generatorCount = this.client === null ? processes : 1;
    const load = { first: this.nextOperation, count: Math.ceil(count / generatorCount), inFlight };
    this.nextOperation += load.count;
    const startMs = performance.now();
    if (this.client === null) await this.askAll((child) => child.ask('run', load));
    else await generateLoad(load, this.client.perform);
    const seconds = (performance.now() - startMs) / 1000;
    const cpuMicros = await this.takeCpuMicros();
    return { count: load.count * generatorCount, seconds, cpuMicros };
  }

  /** Returns the steps of all processes since they started. */
  async countSteps(): Promise<Steps> {
    const total: Record<string, number> = {};
    for (const steps of await this.askAll((child) => child.ask('steps'))) {
      for (const [name, count] of Object.entries(steps)) total[name] = (total[name] ?? 0) + count;
    }
    return total;
  }

  /** Verifies the stored data, and ends the processes. */
  async finish(): Promise<void> {
    this.client?.close();
    await this.askAll((child) => child.ask('stop'));
    await this.children[0]!.ask('verify');
    await closeAll(this.children);
  }

  /** Lets the store settle, and returns the CPU time that has not been charged to a turn yet. */
  private async takeCpuMicros(): Promise<number> {
    await setTimeout(SETTLE_MS);
    const before = this.chargedMicros;
    const times = await this.askAll((child) => child.ask('cpu'));
    this.chargedMicros = times.reduce((sum, micros) => sum + micros, 0);
    return this.chargedMicros - before;
  }

  private askAll<Answer>(
    ask: (child: SideProcess<CostCommands>) => Promise<Answer>,
  ): Promise<Answer[]> {
    return Promise.all(this.children.map(ask));
  }
}
