/** A side of the query benchmark: one variant of one store, with its own processes and directory. */
import { hash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { closeAll, SideProcess } from '../stages/side-processes.ts';
import type { BulkRowName, SideSetup } from './catalog.ts';
import type { BulkResult, QueryCommands, RunResult, Series } from './side-process.ts';

export interface Turn extends RunResult {
  /** The number of messages that the nodes received. */
  readonly messages: number;
}

/** The pause in which the last replicas store the writes that precede a count. */
const SETTLE_MS = 100;

function startProcess(
  setup: SideSetup,
  execArgv: string[] = [],
): Promise<SideProcess<QueryCommands>> {
  return SideProcess.start(new URL('side-process.ts', import.meta.url), setup, { execArgv });
}

/** Returns the directory in `parent` that has a side's records, and loads them if there is none. */
export async function loadOnce(setup: SideSetup, parent: string): Promise<string> {
  const { checkout, records, options } = setup;
  const id = hash('sha256', JSON.stringify([checkout?.directory, options])).slice(0, 8);
  const loaded = path.join(parent, `queries-${records}-${id}`);
  if (fs.existsSync(loaded)) return loaded;
  const dataDir = `${loaded}.partial`;
  fs.rmSync(dataDir, { recursive: true, force: true });
  fs.mkdirSync(dataDir, { recursive: true });
  const child = await startProcess({ ...setup, variant: 'healthy', dataDir });
  await child.ask('load');
  await child.close();
  fs.renameSync(dataDir, loaded);
  return loaded;
}

/** Runs a bulk row in a new process. */
export async function runBulk(
  row: BulkRowName,
  setup: SideSetup,
  execArgv: string[],
): Promise<BulkResult> {
  const child = await startProcess(setup, execArgv);
  const result = await child.ask('bulk', row);
  await child.close();
  return result;
}

export class Side {
  readonly label: string;
  readonly setup: SideSetup;
  /** The first process hosts the store, and the last one runs the queries. */
  private readonly children: SideProcess<QueryCommands>[] = [];

  constructor(label: string, setup: SideSetup) {
    this.label = label;
    this.setup = setup;
  }

  /** Gives the side its own copy of the directory `loaded`. */
  copy(loaded: string): void {
    fs.cpSync(loaded, this.setup.dataDir, { recursive: true, preserveTimestamps: true });
  }

  /** Opens the side's directory in new processes, and applies the side's variant to it. */
  async start(execArgv: string[] = []): Promise<void> {
    const { setup, children } = this;
    const host = await startProcess(setup, execArgv);
    children.push(host);
    if (setup.variant === 'remote') children.push(await startProcess(setup, execArgv));
    if (setup.variant === 'buffered') await host.ask('churn');
    if (setup.variant === 'down') await host.ask('kill');
  }

  /** Makes the writes that precede a count. */
  async change(): Promise<void> {
    await this.children.at(-1)!.ask('change');
    await sleep(SETTLE_MS);
  }

  async takeTurn(series: Series): Promise<Turn> {
    const host = this.children[0]!;
    const client = this.children.at(-1)!;
    const readHostMicros = async () => (host === client ? 0 : host.ask('cpu'));
    const messagesBefore = await host.ask('messages');
    const microsBefore = await readHostMicros();
    const result = await client.ask('run', series);
    return {
      ...result,
      cpuMicros: result.cpuMicros + (await readHostMicros()) - microsBefore,
      messages: (await host.ask('messages')) - messagesBefore,
    };
  }

  close(): Promise<void> {
    return closeAll(this.children.splice(0));
  }
}
