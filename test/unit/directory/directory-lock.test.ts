/**
 * The data directory lock excludes other processes even if the operating system's lock is lost, and
 * a stale lock blocks nobody.
 */

import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { Worker } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import {
  findOwner,
  lockDirectory,
  registerOpen,
} from '../../../workers/storage/directory/directory-lock.ts';
import { awaitOwnerExit } from '../../../workers/storage/directory/owner-exit.ts';
import { startTimeOf } from '../../../workers/system/processes.ts';
import { askUntil, within } from '../../helpers/runner/ask-until.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { hasContainers, inContainer } from '../../helpers/shared/containers.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const posixTest = needing('a POSIX system', process.platform !== 'win32', test);

const require = createRequire(import.meta.url);
const module = new URL('../../../workers/storage/directory/directory-lock.ts', import.meta.url)
  .href;
const isLinux = process.platform === 'linux';

/** Returns a directory that has been opened before, so that it has a lock file. */
function usedDirectory(t: ExecutionContext): string {
  const directory = fs.realpathSync(temporaryFolder(t));
  lockDirectory(directory).close();
  return directory;
}

/**
 * Runs code in another process, and resolves when that is ready. The process ends with its stdin.
 */
async function runProcess(
  t: ExecutionContext,
  code: string,
  container: readonly string[] = [],
): Promise<ChildProcess> {
  const program = `import fs from 'node:fs';
    import { lockDirectory } from ${JSON.stringify(module)};
    process.stdin.on('end', () => process.exit()).resume();
    ${code}
    console.log('ready');`;
  const command = [...container, process.execPath, '--input-type=module', '--eval', program];
  const child = spawn(command[0]!, command.slice(1), {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  t.teardown(() => child.kill('SIGKILL'));
  for await (const _ of createInterface({ input: child.stdout! })) break;
  return child;
}

async function kill(child: ChildProcess): Promise<void> {
  child.kill('SIGKILL');
  await once(child, 'exit');
}

/** Writes an owner's name into the lock file. */
function sign(directory: string, ...rows: number[]): void {
  const database = new Database(path.join(directory, 'ringlet.lock'));
  database.exec('DELETE FROM owner');
  for (const row of rows) database.prepare('INSERT INTO owner VALUES (?)').run(row);
  database.close();
}

const locked = { code: 'RINGLET_DATADIR_LOCKED' } as const;

test('a process keeps its lock after copying its data directory, and the copy is unlocked', async (t) => {
  const directory = usedDirectory(t);
  const copy = path.join(temporaryFolder(t), 'copy');
  const owner = await runProcess(
    t,
    `lockDirectory(${JSON.stringify(directory)});
    fs.cpSync(${JSON.stringify(directory)}, ${JSON.stringify(copy)}, { recursive: true });`,
  );
  for (let attempt = 0; attempt < 2; attempt++) {
    const error = t.throws(() => lockDirectory(directory), locked);
    t.regex(error!.message, new RegExp(`locked by process ${owner.pid}\\b`));
  }
  t.deepEqual(findOwner(directory), { pid: owner.pid! });
  t.notThrows(() => lockDirectory(copy).close());
  await kill(owner);
  t.is(findOwner(directory), null);
  t.notThrows(() => lockDirectory(directory).close());
});

const linuxTest = needing('Linux', isLinux, test);
const containerTest = needing('unshare as root', hasContainers(), test);

containerTest(
  'a process in another container keeps its lock after copying its data directory [slow]',
  async (t) => {
    const directory = usedDirectory(t);
    const copy = path.join(temporaryFolder(t), 'copy');
    const owner = await runProcess(
      t,
      `const lock = lockDirectory(${JSON.stringify(directory)});
    fs.cpSync(${JSON.stringify(directory)}, ${JSON.stringify(copy)}, { recursive: true });`,
      inContainer,
    );
    t.throws(() => lockDirectory(directory), { ...locked, message: /in another container/ });
    const departed = await awaitOwnerExit(directory);
    t.is(departed, null);
    // By now the owner has locked the directory again.
    t.throws(() => lockDirectory(directory, { exitedOwner: departed }), locked);
    await kill(owner);
    // Its exit is not visible from here, so the directory becomes free only after a delay. The
    // process in the container also exits slightly later than its parent.
    const gone = await askUntil(() => awaitOwnerExit(directory));
    t.like(gone, { pid: 1 });
    t.notThrows(() => lockDirectory(directory, { exitedOwner: gone }).close());
    t.is(await awaitOwnerExit(directory), null);
  },
);

test('the lock holder detects that another process has taken over its data directory', async (t) => {
  const directory = usedDirectory(t);
  const file = path.join(directory, 'ringlet.lock');
  const lock = lockDirectory(directory);
  // Closing any descriptor of the file ends the lock.
  fs.readFileSync(file);
  const program = `const database = new (require(${JSON.stringify(require.resolve('better-sqlite3'))}))(${JSON.stringify(file)});
    database.exec('DELETE FROM owner; INSERT INTO owner VALUES (7)')`;
  execFileSync(process.execPath, ['--eval', program]);
  await within(lock.lost, () => findOwner(directory));
  lock.close();
  t.notThrows(() => lockDirectory(directory).close());
});

test('the lock holder recreates a deleted lock file [slow]', async (t) => {
  const directory = usedDirectory(t);
  const file = path.join(directory, 'ringlet.lock');
  await runProcess(
    t,
    `lockDirectory(${JSON.stringify(directory)});
    fs.rmSync(${JSON.stringify(file)});
`,
  );
  await askUntil(() => findOwner(directory));
  t.throws(() => lockDirectory(directory), locked);
});

linuxTest(
  'without a lock file, a directory counts as locked while a process has a store file open',
  async (t) => {
    const directory = fs.realpathSync(temporaryFolder(t));
    const log = JSON.stringify(path.join(directory, 'a.db-wal'));
    const owner = await runProcess(t, `fs.openSync(${log}, 'w');`);
    await t.throwsAsync(awaitOwnerExit(directory), {
      ...locked,
      message: new RegExp(`process ${owner.pid}\\.`),
    });
    await kill(owner);
    t.is(await awaitOwnerExit(directory), null);
  },
);

test('a stale lock is ignored if its PID belongs to a process that does not have the directory open', async (t) => {
  const directory = usedDirectory(t);
  const other = await runProcess(t, '');
  // The names that older versions wrote, and the name of a process whose pid was reused.
  for (const rows of [[other.pid!], [other.pid!, 1], [process.pid], [process.pid, 1]]) {
    sign(directory, ...rows);
    t.is(findOwner(directory), null);
    t.notThrows(() => lockDirectory(directory).close());
  }
  t.is(findOwner(directory), null);
});

test('a legacy PID-only lock excludes other processes even after the OS lock is lost', async (t) => {
  const directory = usedDirectory(t);
  const file = JSON.stringify(path.join(directory, 'ringlet.lock'));
  const owner = await runProcess(
    t,
    `const { default: Database } = await import(${JSON.stringify(import.meta.resolve('better-sqlite3'))});
    const database = globalThis.database = new Database(${file});
    database.exec('DELETE FROM owner; INSERT INTO owner VALUES (' + process.pid + ')');
    database.exec('BEGIN IMMEDIATE');
    process.on('SIGUSR2', () => { fs.readFileSync(${file}); console.log('read'); });`,
  );
  t.throws(() => lockDirectory(directory), {
    ...locked,
    message: new RegExp(`process ${owner.pid}\\.`),
  });
  if (isLinux) {
    const isRead = once(owner.stdout!, 'data');
    owner.stdout!.resume();
    owner.kill('SIGUSR2');
    await isRead;
    t.throws(() => lockDirectory(directory), locked);
  }
  await kill(owner);
  t.notThrows(() => lockDirectory(directory).close());
});

test('a directory locked by a worker thread excludes other threads until that worker exits', async (t) => {
  const directory = usedDirectory(t);
  const code = `import(${JSON.stringify(module)}).then(({ lockDirectory }) => {
    globalThis.lock = lockDirectory(${JSON.stringify(directory)});
    require('node:worker_threads').parentPort.on('message', () => {}).postMessage('open');
  });`;
  const worker = new Worker(code, { eval: true });
  await once(worker, 'message');
  t.throws(() => lockDirectory(directory), { ...locked, message: /open in this process/ });
  await worker.terminate();
  t.notThrows(() => lockDirectory(directory).close());
});

test('the directory lock excludes a second instance of the package in the same process', async (t) => {
  const directory = usedDirectory(t);
  const lock = lockDirectory(directory);
  const other = await import(
    '../../../workers/storage/directory/directory-lock.ts?other' as string
  );
  t.is(other.registerOpen(directory), null);
  lock.close();
  const forget = other.registerOpen(directory);
  t.is(registerOpen(directory), null);
  forget();
});

test('a corrupt lock file is replaced, unless a running process holds the lock', async (t) => {
  const directory = usedDirectory(t);
  const file = path.join(directory, 'ringlet.lock');
  const contents = ['nothing of SQLite'.repeat(100), fs.readFileSync(file).subarray(0, 4096)];
  for (const content of contents) {
    fs.writeFileSync(file, content);
    t.is(findOwner(directory), null);
    t.notThrows(() => lockDirectory(directory).close());
  }
  const owner = await runProcess(t, `lockDirectory(${JSON.stringify(directory)});`);
  fs.writeFileSync(file, contents[0]!);
  t.throws(() => lockDirectory(directory), locked);
  await kill(owner);
  t.notThrows(() => lockDirectory(directory).close());
});

test('reacquiring the directory lock needs no free disk space', (t) => {
  const directory = usedDirectory(t);
  const file = path.join(directory, 'ringlet.lock');
  const before = fs.statSync(file);
  const lock = lockDirectory(directory);
  const { size, blocks } = fs.statSync(file);
  t.deepEqual({ size, blocks }, { size: before.size, blocks: before.blocks });
  t.deepEqual(fs.readdirSync(directory), ['ringlet.lock'], 'no journal');
  lock.close();
});

posixTest('the start time of a process is read from `ps`, and is null for an unknown PID', (t) => {
  const start = startTimeOf(process.pid);
  t.true(start === null || Math.abs(Date.parse(`${start} UTC`) - performance.timeOrigin) < 60_000);
  t.is(startTimeOf(2 ** 22 + 1), null);
});
