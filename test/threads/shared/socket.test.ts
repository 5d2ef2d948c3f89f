/** Tests the location, permissions and recovery of a shared directory's socket. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { Server } from 'node:net';
import path from 'node:path';
import { promisify } from 'node:util';
import { Cluster } from '../../../lib/index.ts';
import { HOST_CHANNEL } from '../../../workers/shared/host-messages.ts';
import { ProcessServer } from '../../../workers/shared/process-server.ts';
import { Wire } from '../../../workers/shared/wire.ts';
import { findOwner } from '../../../workers/storage/directory/directory-lock.ts';
import { LOCK_FILE } from '../../../workers/storage/directory/directory-names.ts';
import {
  connectIn,
  probeSocket,
  SOCKET_FILE,
} from '../../../workers/storage/directory/socket-path.ts';
import { packageVersion } from '../../../workers/system/version.ts';
import type { CallMessage } from '../../../workers/transport/call-port.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import test from '../../helpers/runner/serial.ts';
import { hasContainers, inContainer } from '../../helpers/shared/containers.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const linuxTest = needing('Linux', process.platform === 'linux', test);

test('a data directory with a long path is shared through a socket with mode 0600', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'long '.repeat(30).trim(), 'data');
  // This is the leftover of a process that was killed while creating its socket.
  fs.mkdirSync(path.join(dataDir, `${SOCKET_FILE}-left`), { recursive: true });
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const { mode } = fs.statSync(path.join(dataDir, SOCKET_FILE));
  t.is(mode & 0o777, 0o600);
  const other = await SharedProcess.start(t, { dataDir });
  await other.call((own) => own.map('m').set('k', 1));
  t.is(await cluster.map('m').get('k'), 1);
  await cluster.close();
  // The other process has become the host, and this one has left no files behind.
  t.is(await other.call((own) => own.map('m').get('k')), 1);
  const sockets = fs.readdirSync(dataDir).filter((name) => name.startsWith(SOCKET_FILE));
  t.deepEqual(sockets, [SOCKET_FILE]);
});

linuxTest(
  'sharing a data directory with a long path does not require a temporary directory',
  async (t) => {
    const dataDir = path.join(temporaryFolder(t), 'long '.repeat(30).trim(), 'data');
    const { TMPDIR } = process.env;
    t.teardown(() => {
      if (TMPDIR === undefined) delete process.env.TMPDIR;
      else process.env.TMPDIR = TMPDIR;
    });
    process.env.TMPDIR = path.join(dataDir, 'missing');
    await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
    const other = await SharedProcess.start(t, { dataDir });
    await other.call((own) => own.map('m').set('k', 1));
    t.is(await cluster.map('m').get('k'), 1);
  },
);

test('the host recreates a deleted socket, so that new clients can connect', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await host.call((own) => own.map('m').set('k', 1));
  const socket = path.join(dataDir, SOCKET_FILE);
  fs.rmSync(socket);
  const options = { ...sharedOptions, dataDir, lockTimeoutMs: 60_000 };
  await askUntil(() => fs.existsSync(socket));
  await using cluster = await Cluster.open(options);
  t.is(await cluster.map('m').get('k'), 1);
  // The host also replaces a regular file, which a restored directory may have at this path.
  fs.rmSync(socket);
  fs.writeFileSync(socket, '');
  await askUntil(() => fs.statSync(socket).isSocket());
  await using next = await Cluster.open(options);
  t.is(await next.map('m').get('k'), 1);
});

test('the socket accepts connections again after its directory is moved away and back', async (t) => {
  const directory = path.join(fs.realpathSync(temporaryFolder(t)), 'data');
  fs.mkdirSync(directory);
  const server = await ProcessServer.listen(() => [directory]);
  fs.renameSync(directory, `${directory}-away`);
  // The server normally does this periodically.
  await t.throwsAsync((server as unknown as { listen(): Promise<void> }).listen(), {
    code: 'ENOENT',
  });
  fs.renameSync(`${directory}-away`, directory);
  t.is(await probeSocket(directory), 'accepted');
  server.hide();
  server.close();
});

test('a suspended host keeps its directory locked even if its socket and lock file are deleted', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await host.call((own) => own.map('m').set('k', 1));
  await host.suspend();
  for (const name of [SOCKET_FILE, LOCK_FILE]) fs.rmSync(path.join(dataDir, name));
  const locked = { code: 'RINGLET_DATADIR_LOCKED' };
  await t.throwsAsync(Cluster.open({ dataDir }), locked);
  t.false(fs.existsSync(path.join(dataDir, LOCK_FILE)));
  if (hasContainers()) {
    // The host process is not visible from another container.
    const { href } = new URL('../../../workers/storage/directory/owner-exit.ts', import.meta.url);
    const program = `(await import('${href}')).awaitOwnerExit(${JSON.stringify(dataDir)})`;
    const command = [...inContainer, process.execPath, '--input-type=module', '--eval', program];
    await t.throwsAsync(promisify(execFile)(command[0]!, command.slice(1)), {
      message: /locked by another process/,
    });
  }
  const socket = await connectIn(fs.realpathSync(dataDir));
  t.not(socket, null);
  socket?.destroy();
  host.process.kill('SIGCONT');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  t.is(await cluster.map('m').get('k'), 1);
  await askUntil(() => findOwner(dataDir)?.pid === host.process.pid);
});

test('on a file system without Unix sockets, the first process opens with a warning and others get an explanatory error', async (t) => {
  const { listen } = Server.prototype;
  t.teardown(() => Object.assign(Server.prototype, { listen }));
  Server.prototype.listen = function (this: Server) {
    const error = Object.assign(new Error('operation not supported'), { code: 'ENOTSUP' });
    queueMicrotask(() => this.emit('error', error));
    return this;
  } as typeof listen;
  const dataDir = path.join(temporaryFolder(t), 'data');
  const warned = nextWarning(/RINGLET_NOT_SHARED/);
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  t.like(await warned, [{ code: 'RINGLET_NOT_SHARED' }]);
  await cluster.map('m').set('k', 1);
  const { href } = new URL('../../../lib/index.ts', import.meta.url);
  const options = JSON.stringify({ ...sharedOptions, dataDir });
  const program = `import { Cluster } from '${href}'; await Cluster.open(${options})`;
  const other = promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
  await t.throwsAsync(other, {
    message: /locked by process \d+, .* does not support Unix domain sockets/,
  });
  t.is(await cluster.map('m').get('k'), 1);
});

test('opening a shared directory waits for a host that is slow to start', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  fs.mkdirSync(dataDir);
  const lockModule = new URL(
    '../../../workers/storage/directory/directory-lock.ts',
    import.meta.url,
  ).href;
  // This delay exceeds the wait for a process that does not share the directory.
  const program = `
    const { lockDirectory } = await import(${JSON.stringify(lockModule)});
    const lock = lockDirectory(${JSON.stringify(fs.realpathSync(dataDir))}, { sharing: 'yes' });
    console.log('locked');
    setTimeout(() => lock.close(), 1500);`;
  const given = ['--no-warnings', '--input-type=module', '--eval', program];
  const slow = spawn(process.execPath, given, { stdio: ['ignore', 'pipe', 'inherit'] });
  await once(slow.stdout, 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  await t.notThrowsAsync(cluster.map('m').set('k', 1));
});

test('a client from another Ringlet release is rejected with RINGLET_OTHER_RELEASE', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const wire = new Wire((await connectIn(fs.realpathSync(cluster.dataDir)))!);
  const host = wire.open(HOST_CHANNEL, 'values');
  // A build with an earlier protocol sends only the package's version.
  for (const version of ['0.0.1', packageVersion]) {
    const answer = new Promise<CallMessage>((resolve) => host.on('message', resolve));
    host.postMessage({ type: 'call', id: 1, method: 'join', request: { version } });
    t.like(await answer, { type: 'failure', error: { code: 'RINGLET_OTHER_RELEASE' } });
  }
  wire.close();
});

test('a shared open fails if another process has opened the directory without `shared`', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  await SharedProcess.start(t, { dataDir, shared: false });
  await t.throwsAsync(Cluster.open({ ...sharedOptions, dataDir }), {
    code: 'RINGLET_DATADIR_LOCKED',
  });
});
