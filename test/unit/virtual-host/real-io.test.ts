/** A simulation refuses real I/O before it starts, and names the line that has started it. */
import childProcess from 'node:child_process';
import dgram from 'node:dgram';
import dns from 'node:dns/promises';
import { once } from 'node:events';
import fs from 'node:fs';
import http2 from 'node:http2';
import https from 'node:https';
import net, { type AddressInfo } from 'node:net';
import path from 'node:path';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import test from 'ava';
import { outcomeOf, withVirtualIo } from '../../helpers/real-host/probes.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** Each action would reach the test's own server, or create its file. */
const actions: Record<string, [RegExp, (port: number, file: string) => unknown]> = {
  'a TCP connection': [
    /connected to 127.0.0.1:\d+, where no/,
    (port) => net.connect(port, '127.0.0.1'),
  ],
  'a fetch': [/where no simulated server/, (port) => fetch(`http://127.0.0.1:${port}`)],
  'a fetch with TLS': [/TLS connection to 127/, (port) => fetch(`https://127.0.0.1:${port}`)],
  'a request with TLS': [
    /TLS connection to 127/,
    (port) => https.get(`https://127.0.0.1:${port}`).on('error', () => {}),
  ],
  'HTTP/2': [/HTTP\/2/, (port) => http2.connect(`http://127.0.0.1:${port}`)],
  UDP: [/UDP/, (port) => dgram.createSocket('udp4').send('hello', port, '127.0.0.1')],
  'a DNS query': [
    /DNS/,
    (port) => {
      const resolver = new dns.Resolver();
      resolver.setServers([`127.0.0.1:${port}`]);
      return resolver.resolve4('localhost');
    },
  ],
  'a child process': [/child process/, (_, file) => childProcess.execSync(`echo > "${file}"`)],
  'a promisified child process': [
    /child process/,
    (_, file) => promisify(childProcess.exec)(`echo > "${file}"`),
  ],
  'a worker thread': [/worker thread/, () => new Worker('', { eval: true })],
  'a file write': [/writeFile\(\)/, (_, file) => fs.promises.writeFile(file, '')],
  'an open for writing': [/for writing/, (_, file) => fs.promises.open(file, 'w')],
};

for (const [name, [message, act]] of Object.entries(actions)) {
  test.serial(`${name} is refused`, async (t) => {
    const file = path.join(temporaryFolder(t), 'file');
    const clientPorts: unknown[] = [];
    await using server = net.createServer((socket) => {
      clientPorts.push(socket.remotePort);
      socket.end();
    });
    const { port } = (await once(server.listen(0, '127.0.0.1'), 'listening').then(() =>
      server.address(),
    )) as AddressInfo;
    const refusals: Error[] = [];
    await withVirtualIo(({ loop }) => {
      void outcomeOf(() => act(port, file));
      return loop.sleep(10_000);
    }, refusals);
    t.regex(refusals[0]!.message, message);
    t.true(refusals[0]!.stack!.includes(path.basename(import.meta.filename)));
    // The server accepts connections in order, so it has seen any earlier one when this one closes.
    await once(net.connect(port, '127.0.0.1').resume(), 'close');
    t.deepEqual([clientPorts.length, fs.existsSync(file)], [1, false]);
  });
}
