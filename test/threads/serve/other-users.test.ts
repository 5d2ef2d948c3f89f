/** The servers and the web UI accept only their owner and root, unless they are opened to other users. */
import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { Redis } from 'ioredis';
import { Forwarding } from '../../../lib/emulators/forwarding.ts';
import { closeServer } from '../../../lib/emulators/loopback.ts';
import { PeerCheck } from '../../../lib/emulators/peer-check.ts';
import { serve } from '../../../lib/emulators/serve.ts';
import { Cluster } from '../../../lib/index.ts';
import { openPage } from '../../../lib/local-cluster/web-ui/entry.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const NOBODY = 65_534;
const isLinux = process.platform === 'linux';
const linuxTest = needing('Linux', isLinux, test.serial);
const rootTest = needing('root', isLinux && process.getuid!() === 0, test.serial);
const hasIPv6 = Object.values(os.networkInterfaces())
  .flat()
  .some((one) => one?.address === '::1');

const cluster = await Cluster.open({
  nodes: 1,
  threads: 0,
  durability: 'memory',
  limits: { keyBytesMax: 8192 },
});
test.after.always(() => cluster.close());

const portOf = (url: string): number => Number(new URL(url).port);
const getOf = (url: string): string =>
  `GET ${new URL(url).pathname} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n`;

/** The arguments of a Node.js process that connects as a user, and then runs `code` with `socket`. */
function clientOf(uid: number, host: string, port: number, code: string): string[] {
  const connect = `const socket = require('node:net').connect(${port}, '${host}');`;
  return ['--eval', `process.setuid(${uid}); ${connect} ${code}`];
}

/** Sends a request as a user, and returns the response. */
async function ask(
  uid: number,
  port: number,
  request: string,
  host = '127.0.0.1',
): Promise<string> {
  const code = `socket.write(${JSON.stringify(request)}); socket.pipe(process.stdout);`;
  return (await promisify(execFile)(process.execPath, clientOf(uid, host, port, code))).stdout;
}

async function freePort(): Promise<number> {
  const server = net.createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as net.AddressInfo;
  await closeServer(server);
  return port;
}

rootTest(
  'another user reaches neither the servers, their control API nor the web UI',
  async (t) => {
    await using server = await serve(cluster, { port: 0 });
    await using page = await openPage(cluster);
    const forwarded = await freePort();
    await using _forwarding = await Forwarding.open([forwarded], portOf(server.url));
    const control = getOf(`${server.url}/ringlet/faults`);
    for (const host of hasIPv6 ? ['127.0.0.1', '::1', '::ffff:127.0.0.1'] : ['127.0.0.1']) {
      const askAll = (uid: number) =>
        Promise.all([
          ask(uid, portOf(server.redisUrl), 'PING\r\nQUIT\r\n', host),
          ask(uid, portOf(server.url), control, host),
          ask(uid, forwarded, control, host),
          ask(uid, portOf(page.url), getOf(page.url), host),
        ]);
      for (const response of await askAll(NOBODY))
        t.regex(response, /^(?:-DENIED|HTTP\/1.1 403) .*--host 127.0.0.1/s, host);
      for (const response of await askAll(0)) t.regex(response, /^(?:\+PONG|HTTP\/1.1 200)/, host);
    }
  },
);

rootTest('`host` and `allowOtherUsers` admit another user', async (t) => {
  await using server = await serve(cluster, { port: 0, host: '127.0.0.1' });
  await using page = await openPage(cluster, { allowOtherUsers: true });
  t.regex(await ask(NOBODY, portOf(server.redisUrl), 'PING\r\nQUIT\r\n'), /^\+PONG/);
  t.regex(await ask(NOBODY, portOf(server.url), getOf(`${server.url}/ringlet/faults`)), /^\S+ 200/);
  t.regex(await ask(NOBODY, portOf(page.url), getOf(page.url)), /^\S+ 200/);
  t.regex(await ask(NOBODY, portOf(page.url), getOf(new URL(page.url).origin)), /^\S+ 403/);
});

rootTest(
  'a server that is not run by root accepts its owner and root, and nobody else',
  async (t) => {
    const module = new URL('../../../lib/emulators/loopback.ts', import.meta.url);
    const code = `
    import { createServer } from 'node:net';
    import { listenLocally } from '${module}';
    process.setuid(${NOBODY});
    const create = () => createServer((socket) => socket.end('accepted'));
    const [server] = await listenLocally(create, { port: 0, rejection: 'rejected' });
    console.log(server.address().port);`;
    const child = execFile(process.execPath, ['--input-type=module', '--eval', code]);
    t.teardown(() => child.kill());
    const port = Number(await once(child.stdout!, 'data'));
    const responses = await Promise.all([NOBODY, 0, NOBODY - 1].map((uid) => ask(uid, port, '?')));
    t.deepEqual(responses, ['accepted', 'accepted', 'rejected']);
  },
);

rootTest(
  'a socket that another user has already closed does not count as one of root',
  async (t) => {
    await using server = await serve(cluster, { port: 0 });
    // This thread is blocked, so the client has exited before the server accepts its connection.
    const code = "socket.write('SET closed 1\\r\\n', () => process.exit());";
    execFileSync(process.execPath, clientOf(NOBODY, '127.0.0.1', portOf(server.redisUrl), code));
    const redis = new Redis(server.redisUrl);
    t.teardown(() => redis.disconnect());
    t.is(await redis.get('closed'), null);
  },
);

linuxTest('every connection of a burst is accepted while others open and close', async (t) => {
  await using server = await serve(cluster, { port: 0 });
  const ping = async (): Promise<string> => {
    const socket = net.connect(portOf(server.redisUrl), '127.0.0.1').end('PING\r\n');
    return (await socket.toArray()).join('');
  };
  const client = async (): Promise<string[]> => [await ping(), await ping(), await ping()];
  const responses = await Promise.all(Array.from({ length: 300 }, client));
  t.deepEqual(new Set(responses.flat()), new Set(['+PONG\r\n']));
});

linuxTest('a system with missing or empty socket tables accepts all local clients', async (t) => {
  const empty = path.join(temporaryFolder(t), 'tcp');
  fs.writeFileSync(empty, '');
  const server = net.createServer((socket) => socket.end('accepted')).listen(0, '127.0.0.1');
  t.teardown(() => closeServer(server));
  await once(server, 'listening');
  await PeerCheck.install(server, 'rejected', [empty, `${empty}6`]);
  const socket = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1').end('?');
  t.is((await socket.toArray()).join(''), 'accepted');
});
