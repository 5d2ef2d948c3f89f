/** Tests the web UI's log of injected faults, and its code snippet for fault settings. */

import test from 'ava';
import { FaultLog } from '../../../lib/emulators/fault-log.ts';
import type { FaultOptions } from '../../../lib/emulators/fault-options.ts';
import {
  codeOfFaults,
  createFaultCalls,
  type FaultInjectingServer,
} from '../../../lib/local-cluster/web-ui/faults/fault-calls.ts';
import { hostTime } from '../../../workers/system/host-time.ts';

class Server implements FaultInjectingServer {
  notes = new FaultLog();
  faults: FaultOptions = {};

  async setFaults(faults: FaultOptions): Promise<void> {
    this.faults = faults;
    this.notes = new FaultLog();
  }

  faultsMet() {
    return this.notes.read(this.faults);
  }

  meet(...names: readonly string[]): void {
    for (const name of names) this.notes.add('throttled', 'GetItem', name);
  }
}

/** Simulates a browser tab that accumulates the log entries it receives. */
function openPage() {
  let [listed, known]: [readonly string[], number] = [[], 0];
  return async ({ faultsMet }: ReturnType<typeof createFaultCalls>) => {
    const news = await faultsMet(known);
    const added = news.met.map(({ about }) => about);
    listed = [...listed, ...added].slice(-news.listedCount || Infinity);
    known = news.known;
    return { listed: listed.join(' '), addedCount: added.length };
  };
}

test('web UI: each tab receives each injected fault exactly once', async (t) => {
  const server = new Server();
  const calls = createFaultCalls(server, { nowMs: 0, wallMs: 1000 });
  const [first, second] = [openPage(), openPage()];
  t.deepEqual(await first(calls), { listed: '', addedCount: 0 });
  server.meet('a', 'b');
  t.deepEqual(await first(calls), { listed: 'a b', addedCount: 2 });
  server.meet('c');
  t.deepEqual(await second(calls), { listed: 'a b c', addedCount: 3 });
  t.deepEqual(await first(calls), { listed: 'a b c', addedCount: 1 });
  t.deepEqual(await first(calls), { listed: 'a b c', addedCount: 0 });

  await calls.setFaults({ throttled: 1 });
  server.meet('d');
  t.deepEqual(await first(calls), { listed: 'd', addedCount: 1 });

  const many = Array.from({ length: 3000 }, (_, index) => `e${index}`);
  server.meet(...many);
  t.deepEqual(await first(calls), { listed: many.slice(-1000).join(' '), addedCount: 1000 });

  // The server was started again a second later, and the page stayed open.
  const next = new Server();
  next.meet('f', 'g');
  const restarted = createFaultCalls(next, { nowMs: 0, wallMs: 2000 });
  t.deepEqual(await first(restarted), { listed: 'f g', addedCount: 2 });
});

test('web UI: fault calls are rejected for an invalid cursor or without a server', async (t) => {
  const { faultsMet } = createFaultCalls(new Server(), hostTime);
  for (const known of [null, -1, 'all']) {
    await t.throwsAsync(faultsMet(known as number), { code: 'RINGLET_OPTION_INVALID' });
  }
  const { setFaults } = createFaultCalls(null, hostTime);
  await t.throwsAsync(setFaults({}), { code: 'RINGLET_OPTION_INVALID' });
});

test('web UI: the code snippet for fault settings applies the same settings', async (t) => {
  const AsyncFunction = (async () => {}).constructor as new (
    parameter: string,
    body: string,
  ) => (server: FaultInjectingServer) => Promise<void>;
  for (const faults of [{}, { staleReads: 0.5, retriesSucceed: true, killed: ["a'b", 'c'] }]) {
    const server = new Server();
    server.setFaults = async (given = {}) => {
      server.faults = given;
    };
    server.faults = { throttled: 1 };
    await new AsyncFunction('server', codeOfFaults(faults))(server);
    t.deepEqual(server.faults, faults);
  }
});
