/** Virtual sockets, HTTP, `fetch` and the thread pool give the results that Node.js gives. */
import crypto from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import net, { type AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import zlib from 'node:zlib';
import test from 'ava';
import { VirtualProcess } from '../../../lib/simulator/real-host/virtual-process.ts';
import { outcomeOf, withVirtualIo } from '../../helpers/real-host/probes.ts';

const LARGE = Buffer.alloc(5_000_000, 'abc');

async function listening<T>(server: net.Server, work: (port: number) => T) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  try {
    return await work((server.address() as AddressInfo).port);
  } finally {
    server.close();
    if (server instanceof http.Server) server.closeAllConnections();
  }
}

/** Resolves to the events of a socket until it closes. */
function eventsOf(socket: net.Socket) {
  const events: string[] = [];
  for (const name of ['connect', 'data', 'end', 'timeout', 'error', 'close'])
    socket.on(name, (value) => events.push(`${name} ${value?.code ?? value}`));
  return new Promise((resolve) => socket.on('close', () => resolve(events)));
}

const withTcp = (onSocket: (socket: net.Socket) => void, use = (_: net.Socket) => {}) =>
  listening(net.createServer({ allowHalfOpen: true }, onSocket), (port) => {
    const socket = net.connect(port, '127.0.0.1');
    use(socket);
    return eventsOf(socket);
  });

const withHttp = <T>(handle: http.RequestListener, work: (url: string) => T) =>
  listening(http.createServer(handle), (port) => work(`http://127.0.0.1:${port}`));

const probes: Record<string, () => unknown> = {
  'a half-closed connection': () =>
    withTcp(
      (socket) => socket.resume().on('end', () => socket.end('bye')),
      (socket) => socket.end('hello'),
    ),
  'a reset by the server': () =>
    withTcp(
      (socket) => socket.on('data', () => socket.resetAndDestroy()),
      (socket) => socket.write('hello'),
    ),
  'an idle timeout': () =>
    withTcp(
      (socket) => socket.resume().on('end', () => socket.end()),
      (socket) => socket.on('connect', () => socket.setTimeout(5, () => socket.destroy())),
    ),
  'a port whose server has closed': async () =>
    eventsOf(net.connect(await listening(net.createServer(), (port) => port), '127.0.0.1')),
  'a port that is in use': () =>
    listening(net.createServer(), (port) =>
      once(net.createServer().listen(port, '127.0.0.1'), 'listening'),
    ),
  'a large upload and download': () =>
    withHttp(
      (request, response) => request.pipe(response),
      async (url) => {
        const response = await fetch(url, { method: 'POST', body: LARGE.subarray(0, 500_000) });
        return (await response.bytes()).length;
      },
    ),
  'a body that exceeds the window': () =>
    withHttp(
      (_, response) => Readable.from([LARGE, LARGE]).pipe(response),
      async (url) => (await (await fetch(url)).bytes()).length,
    ),
  'a redirect to a compressed response': () =>
    withHttp(
      ({ url }, response) =>
        url === '/'
          ? response.writeHead(302, { location: '/next' }).end()
          : response
              .writeHead(201, { 'content-encoding': 'gzip', 'set-cookie': ['a=1', 'b=2'] })
              .end(zlib.gzipSync('hello')),
      async (url) => {
        const response = await fetch(url);
        const { status, redirected, headers } = response;
        return [status, redirected, headers.getSetCookie(), await response.text()];
      },
    ),
  'an aborted fetch': () =>
    withHttp(
      () => {},
      (url) => fetch(url, { signal: AbortSignal.timeout(20) }),
    ),
  'a connection that breaks during a fetch': () =>
    withHttp(
      (request) => request.socket.destroy(),
      (url) => fetch(url).catch((error) => error.message),
    ),
  'the reuse of a connection': () =>
    withHttp(
      (_, response) => response.end('ok'),
      async (url) => {
        const reused = [];
        for (let count = 0; count < 2; count++) {
          const request = http.get(url);
          await text((await once(request, 'response'))[0]);
          reused.push(request.reusedSocket);
        }
        return reused;
      },
    ),
  'password hashes': () =>
    Promise.all([
      promisify<string, string, number, Buffer>(crypto.scrypt)('password', 'salt', 8),
      promisify(crypto.pbkdf2)('password', 'salt', 10, 8, 'sha256'),
      crypto.subtle.digest('SHA-256', Buffer.from('password')),
    ]),
  'an invalid hash': () => crypto.subtle.digest('none', Buffer.from('password')),
  compression: async () => [
    await promisify(zlib.brotliCompress)('hello'),
    (await buffer(Readable.from([LARGE]).pipe(zlib.createGzip()).pipe(zlib.createGunzip()))).length,
  ],
  'corrupt compressed data': () => promisify(zlib.gunzip)('hello'),
  'file reads': async () => {
    await using handle = await fs.promises.open(import.meta.filename);
    return [
      await handle.readFile('utf8'),
      await text(fs.createReadStream(import.meta.filename)),
      await promisify(fs.realpath)(import.meta.filename),
      (await promisify(fs.stat)(import.meta.filename)).size,
    ];
  },
  'a missing file': () => fs.promises.readFile(`${import.meta.filename}.missing`),
};

for (const [name, probe] of Object.entries(probes)) {
  test.serial(`${name} behaves as in Node.js`, async (t) => {
    const virtual = await withVirtualIo(async (machine) => [
      await outcomeOf(probe),
      machine.isOutside,
    ]);
    t.deepEqual(virtual, [await outcomeOf(probe), false]);
  });
}

test.serial('results of the thread pool arrive in order, and take no time', async (t) => {
  const results = await withVirtualIo(async ({ loop }) => {
    const results: unknown[] = [];
    for (const count of [300_000, 1])
      crypto.pbkdf2('password', 'salt', count, 8, 'sha256', () =>
        results.push([count, loop.nowMs]),
      );
    await loop.sleep(1);
    return results;
  });
  t.deepEqual(results, [
    [300_000, 1],
    [1, 1],
  ]);
});

test.serial('a pause holds the data of a process, and a kill resets its connections', async (t) => {
  const events = await withVirtualIo(async ({ loop }) => {
    const server = new VirtualProcess(loop, 'server');
    await server.call(() => net.createServer((socket) => socket.pipe(socket)).listen(3000), Error);
    server.pause();
    loop.schedule(99, () => server.resume());
    loop.schedule(199, () => server.kill());
    const events: string[] = [];
    const socket = net.connect(3000);
    for (const name of ['connect', 'data', 'error'])
      socket.on(name, (value) => events.push(`${Math.floor(loop.nowMs)} ${value?.code ?? name}`));
    socket.write('hello');
    await loop.sleep(300);
    return events;
  });
  t.deepEqual(events, ['1 connect', '100 data', '200 ECONNRESET']);
});

test.serial('each process has its own ports and its own connection pool', async (t) => {
  const names = await withVirtualIo(async ({ loop }) => {
    const names = [];
    for (const name of ['first', 'second']) {
      const work = async () => {
        http.createServer((_, response) => response.end(name)).listen(3000);
        const response = await fetch('http://localhost:3000');
        return [await response.text(), response.headers.get('date')];
      };
      names.push(await new VirtualProcess(loop, name).call(work, Error));
      await loop.sleep(1000);
    }
    return names;
  });
  t.deepEqual(names, [
    ['first', 'Thu, 01 Jan 2026 00:00:00 GMT'],
    ['second', 'Thu, 01 Jan 2026 00:00:01 GMT'],
  ]);
});

test.serial('the real clock does not expire a request in virtual time', async (t) => {
  const limits = { connectionsCheckingInterval: 1, headersTimeout: 1, requestTimeout: 1 };
  const reply = await withVirtualIo(async ({ loop }) => {
    http.createServer(limits, (_, response) => response.end()).listen(3000);
    const socket = net.connect(3000);
    const reply = text(socket);
    socket.write('GET / HTTP/1.0\r\n');
    for (let round = 0; round < 5000; round++) {
      await loop.sleep(10);
      crypto.pbkdf2Sync('work in real time', 'salt', 20, 32, 'sha256');
    }
    socket.write('\r\n');
    return reply;
  });
  t.regex(reply, /^HTTP\/1.1 200 /);
});
