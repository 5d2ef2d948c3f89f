/** Disconnected clients, finished requests and failed starts release their resources in a shared directory. */
import fs from 'node:fs';
import { Server } from 'node:net';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { queryObjects } from 'node:v8';
import type { ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { ProcessClient } from '../../../workers/shared/process-client.ts';
import { ProcessServer } from '../../../workers/shared/process-server.ts';
import { SequencerTracers } from '../../../workers/shared/sequencer-tracers.ts';
import { Wire } from '../../../workers/shared/wire.ts';
import {
  type HeldDirectory,
  lockDirectory,
  registerOpen,
} from '../../../workers/storage/directory/directory-lock.ts';
import { SOCKET_FILE } from '../../../workers/storage/directory/socket-path.ts';
import { openThreads } from '../../helpers/cluster/cluster-threads.ts';
import { askUntil, WAIT_MS_MAX, within } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** Starts a host and exposes its components. */
async function serve(t: ExecutionContext) {
  const dataDir = fs.realpathSync(temporaryFolder(t));
  const { host } = await openThreads(t, { dataDir, nodes: 3, threads: 1 });
  const server = await ProcessServer.listen(() => [dataDir]);
  t.teardown(() => {
    server.hide();
    server.close();
  });
  server.start(host, new SequencerTracers({ trace() {} }));
  return { dataDir, host, server };
}

test("disconnected client processes leak no connections and do not delay the host's shutdown", async (t) => {
  const { dataDir, host, server } = await serve(t);
  const countWires = () => queryObjects(Wire, { format: 'count' });
  const wireCount = countWires();
  const ends = [
    (client: ProcessClient) => client.close(),
    (client: ProcessClient) => client.items.postMessage('nonsense'),
  ];
  for (let round = 0; round < 10; round++) {
    const client = (await ProcessClient.join(dataDir, WAIT_MS_MAX))!;
    ends[round % ends.length]!(client);
    await askUntil(() => host.clients.remoteCount === 0);
  }
  await askUntil(countWires, (count) => count < wireCount + 5);
  // No timer runs out before the next round of the event loop, however busy the machine is.
  const closed = server.drain().then(() => 'closed');
  t.is(await Promise.race([closed, setImmediate('waiting')]), 'closed');
});

test('a client process disconnects when the host drains, even after failed and aborted requests', async (t) => {
  const { dataDir, server } = await serve(t);
  const options = { ...sharedOptions, dataDir, host: false, requestTimeoutMs: WAIT_MS_MAX };
  const cluster = await Cluster.open({ ...options, controlTimeoutMs: 10 * WAIT_MS_MAX });
  const items = cluster.map<number>('items');
  const readMany = () => Promise.allSettled(['a', 'b', 'c'].map((key) => items.get(key)));
  await items.set('a', 1);
  await readMany();
  const refuse = () => {
    throw new Error('mine');
  };
  await t.throwsAsync(items.update('a', refuse));
  const aborter = new AbortController();
  const aborted = items.get('a', { signal: aborter.signal });
  aborter.abort();
  await t.throwsAsync(aborted);
  for (const node of ['a', 'b']) await cluster.node(node).kill();
  t.like(await readMany(), Array(3).fill({ status: 'rejected' }));
  await server.prepareSuccessor();
  await server.drain();
  await askUntil(() => server.clientCount === 0);
  // The client is already reconnecting, but gets no response while the host shuts down.
  await t.throwsAsync(items.get('a', { timeoutMs: 100 }), { code: 'RINGLET_UNAVAILABLE' });
  await within(cluster.close(), () => 'a close that waits');
});

test("a failed open releases the directory once, without removing the next host's lock or socket", async (t) => {
  const dataDir = fs.realpathSync(temporaryFolder(t));
  const options = { ...sharedOptions, dataDir, nodes: 1, threads: 0 };
  await (await Cluster.open(options)).close();
  fs.rmSync(path.join(dataDir, 'a.db'));
  // The server is closed last, and the next host locks the directory at that moment.
  const { close } = Server.prototype;
  t.teardown(() => Object.assign(Server.prototype, { close }));
  const locks: HeldDirectory[] = [];
  const socket = path.join(dataDir, 'marks', SOCKET_FILE);
  Server.prototype.close = function (this: Server) {
    Object.assign(Server.prototype, { close });
    locks.push(lockDirectory(dataDir));
    fs.writeFileSync(socket, '');
    return this.close();
  };
  await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_STORE_ROLLED_BACK' });
  t.true(fs.existsSync(socket));
  t.is(registerOpen(dataDir), null);
  locks[0]!.close();
});
