/** The socket of a shared directory carries untrusted input. Malformed data closes only its own connection. */

import { once } from 'node:events';
import fs from 'node:fs';
import { createServer, type Socket } from 'node:net';
import path from 'node:path';
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { FrameBuilder } from '../../../lib/core/protocol/frame.ts';
import { type Message, memberStatus } from '../../../lib/core/protocol/messages.ts';
import { Cluster, json, type RingletError } from '../../../lib/index.ts';
import { HOST_CHANNEL, ITEMS_CHANNEL } from '../../../workers/shared/host-messages.ts';
import { ProcessClient } from '../../../workers/shared/process-client.ts';
import { Wire } from '../../../workers/shared/wire.ts';
import { connectIn, listenIn } from '../../../workers/storage/directory/socket-path.ts';
import { within } from '../../helpers/runner/ask-until.ts';
import { seed } from '../../helpers/runner/seed.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** Builds a frame with the header that `workers/shared/wire.ts` expects. */
function frameOf(channel: number, content: Uint8Array, length = content.length): Buffer {
  const head = Buffer.alloc(6);
  head.writeUInt32LE(length, 0);
  head.writeUInt16LE(channel, 4);
  return Buffer.concat([head, content]);
}

function frameWith(source: ActorAddress, message: Message): Uint8Array {
  const builder = new FrameBuilder();
  builder.add(source, 0 as ActorAddress, message);
  return builder.take(0);
}

async function join(dataDir: string): Promise<ProcessClient> {
  return (await ProcessClient.join(fs.realpathSync(dataDir), 10_000))!;
}

async function connect(dataDir: string): Promise<Socket> {
  const socket = await connectIn(fs.realpathSync(dataDir));
  socket!.on('error', () => {});
  socket!.resume();
  return socket!;
}

test('a client process that sends malformed data is disconnected without affecting the cluster', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const random = new Prng(seed);
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const downs: string[] = [];
  cluster.events.on('down', ({ node }) => downs.push(node));
  const bucket = cluster.bucket<number>('b', { codec: json() });
  await bucket.put('k', 1);
  const noise = () => Uint8Array.from({ length: 1 + random.int(64) }, () => random.int(256));

  // Before the handshake: random bytes, and an oversized frame.
  const ends: Promise<unknown>[] = [];
  const send = async (...parts: readonly Uint8Array[]) => {
    const socket = await connect(dataDir);
    ends.push(once(socket, 'close'));
    for (const part of parts) socket.write(part);
  };
  for (const channel of [ITEMS_CHANNEL, HOST_CHANNEL]) await send(frameOf(channel, noise()));
  await send(frameOf(HOST_CHANNEL, noise(), 1_000_000));
  await Promise.all(ends);

  // After the handshake: invalid frames for the nodes, and messages that no client may send.
  const news = memberStatus({ member: 0 as ActorAddress, status: 'down' });
  for (const makeFrame of [noise, (client: ActorAddress) => frameWith(client, news)]) {
    const client = await join(dataDir);
    client.open.links[0]!.port.postMessage(makeFrame(client.open.address));
    await client.closed;
  }

  // Calls for map items must be byte arrays, and noise is not a valid batch of them.
  const call = { type: 'call', id: 1, method: 'read', request: {} };
  for (const message of [call, Uint8Array.of(0), Uint8Array.of(1, 1, 0, 0, ...noise())]) {
    const client = await join(dataDir);
    client.items.postMessage(message);
    await within(client.closed, () => 'an open connection');
  }
  t.is((await bucket.get('k')).siblings[0], 1);
  await cluster.map('m').set('k', 1);
  t.is(await cluster.map('m').get('k'), 1);
  t.deepEqual(downs, []);
});

test('backpressure: a process that stops reading is disconnected when its send buffer exceeds the limit', async (t) => {
  const server = createServer();
  const folder = fs.realpathSync(temporaryFolder(t));
  await listenIn(folder, server);
  const accepted = once(server, 'connection') as Promise<[Socket]>;
  const silent = (await connectIn(folder))!;
  const wire = new Wire((await accepted)[0]);
  const link = wire.open(ITEMS_CHANNEL, 'bytes');
  const part = new Uint8Array(8 * 1024 * 1024);
  for (let count = 0; count < 16; count++) link.postMessage(part);
  await t.notThrowsAsync(within(wire.closed, () => 'an open socket'));
  silent.destroy();
  server.close();
});

test('an update is not applied if it timed out while its process was suspended', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const map = cluster.map<string>('m');
  const other = await SharedProcess.start(t, { dataDir });
  await other.call((own) => own.map<string>('m').set('k', 'early'));
  const late = other.call(async (own) => {
    let wasSuspended = false;
    const suspend = () => {
      wasSuspended = true;
      process.kill(process.pid, 'SIGSTOP');
      return 'late';
    };
    const update = () => own.map<string>('m').update('k', suspend, { timeoutMs: 1000 });
    for (let count = 0; count < 30; count++) {
      try {
        return await update();
      } catch (error) {
        // On a busy machine, the update may time out before its callback runs.
        if (wasSuspended || (error as RingletError).code !== 'RINGLET_TIMEOUT') throw error;
      }
    }
    return update();
  });
  // Other writers wait until the suspended update has timed out.
  await other.untilSuspended();
  await map.set('k', 'in time');
  other.process.kill('SIGCONT');
  await t.throwsAsync(late, { code: 'RINGLET_TIMEOUT' });
  t.is(await map.get('k'), 'in time');
  t.is(await other.call((own) => own.map<string>('m').get('k')), 'in time');
});
