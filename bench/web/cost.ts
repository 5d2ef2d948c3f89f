/**
 * Measures a web server's CPU time per request, summed over all threads of all server processes.
 * The load generator's CPU time is excluded.
 */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import http from 'node:http';
import { text } from 'node:stream/consumers';
import { inParallel } from '../../lib/core/base/parallel.ts';
import { round } from '../../lib/terminal/output.ts';
import { ask, closeChildren, startChild } from '../harness/children.ts';
import type { Measurement } from '../harness/measurement.ts';
import { startMeter } from '../harness/meter.ts';
import { runAsTrial } from '../harness/trial.ts';
import type { ServerState } from './server-process.ts';
import type { ShopSetup } from './shops.ts';

export interface WebOptions extends Omit<ShopSetup, 'isShared'> {
  readonly processes: number;
  /** The number of measured requests. Twice as many are sent first to warm up the JIT. */
  readonly requests: number;
}

const IN_FLIGHT = 8;
const VISITOR_COUNT = 500;

const agent = new http.Agent({ keepAlive: true });

await runAsTrial(async ({ processes, requests, ...setup }: WebOptions): Promise<Measurement[]> => {
  const file = new URL('./server-process.ts', import.meta.url);
  const servers: ChildProcess[] = [];
  while (servers.length < processes) {
    servers.push(await startChild(file, { ...setup, isShared: processes > 1 }));
  }
  const states = () =>
    Promise.all(servers.map((server) => ask<ServerState>(server, { kind: 'state' })));
  const cpuMicros = async () => (await states()).reduce((sum, state) => sum + state.cpuMicros, 0);
  const ports = (await states()).map(({ port }) => port);
  const visit = (count: number) =>
    inParallel(new Array(count), IN_FLIGHT, (_, at) => request(ports[at % processes]!, at));

  await visit(2 * requests);
  const meter = startMeter(servers.map(({ pid }) => pid!));
  const [startMs, startMicros] = [performance.now(), await cpuMicros()];
  await visit(requests);
  const { othersShare } = meter();
  const figures = {
    opsPerSecond: Math.round((1000 * requests) / (performance.now() - startMs)),
    cpuMicros: round(((await cpuMicros()) - startMicros) / requests, 1),
    ...(!Number.isNaN(othersShare) && { othersShare }),
  };
  agent.destroy();
  await closeChildren(servers);
  const { store, durability } = setup;
  const settings = { store, durability, processes, inFlight: IN_FLIGHT };
  return [{ name: 'web request', settings, figures }];
});

async function request(port: number, number: number): Promise<void> {
  // The visitor IDs shift by one in each pass, so that every visitor reaches both servers when
  // there are two.
  const headers = {
    cookie: `visitor ${(number + Math.floor(number / VISITOR_COUNT)) % VISITOR_COUNT}`,
  };
  const sent = http.get({ host: '127.0.0.1', port, path: `/${number % 10}`, headers, agent });
  const [response] = (await once(sent, 'response')) as [http.IncomingMessage];
  if (JSON.parse(await text(response)).cart.length === 0)
    throw new Error('The web server responded with an empty cart after an item was added');
}
