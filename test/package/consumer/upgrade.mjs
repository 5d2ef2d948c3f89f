/** Removes and then upgrades a copy of the package under a running host, which must keep working. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';

const home = path.resolve(fs.mkdtempSync('upgrade-'));
const installed = path.join(home, 'node_modules/ringlet');
const urlOf = (file) => pathToFileURL(path.join(installed, 'dist/lib', file)).href;
const install = () => fs.cpSync('node_modules/ringlet', installed, { recursive: true });
const options = {
  dataDir: path.join(home, 'data'),
  shared: true,
  nodes: 3,
  partitions: 8,
  threads: 1,
};

/** Runs a job in a client process, which uses the package that is installed in `cwd`. */
function runJob(cwd) {
  const script = `
    import { Cluster } from 'ringlet';
    import { JobQueue } from 'ringlet/jobs';
    const cluster = await Cluster.open(${JSON.stringify({ ...options, host: false })});
    const queue = new JobQueue(cluster, 'mails');
    await queue.add(1);
    const stop = new AbortController();
    await queue.work(() => stop.abort(), { signal: stop.signal });
    await cluster.close();`;
  return promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script], { cwd });
}

install();
const { Cluster } = await import(urlOf('index.js'));
const cluster = await Cluster.open(options);

fs.rmSync(installed, { recursive: true });
await runJob('.');
assert.match(await cluster.metrics(), /ringlet_up/);
await cluster.backup(path.join(home, 'backups'), { keep: 1 });

install();
const { openPage } = await import(urlOf('local-cluster/web-ui/entry.js'));
const page = await openPage(cluster);

// The new release has the same version number, but another build hash and other assets.
for (const name of fs.globSync('dist/**/*.js', { cwd: installed })) {
  const file = path.join(installed, name);
  const text = fs.readFileSync(file, 'utf8').replace(/, build (?=\$|[0-9a-f]{12})/, ', build new');
  fs.writeFileSync(file, `${text}// upgraded\n`);
}
await assert.rejects(runJob(home), /RINGLET_OTHER_RELEASE/);
await assert.rejects(Cluster.open({ nodes: 1, threads: 1 }), { code: 'RINGLET_OTHER_RELEASE' });
const script = await fetch(new URL('main.js', page.url));
assert.ok(script.ok && !(await script.text()).includes('// upgraded'));

await page.close();
await cluster.close();
fs.rmSync(home, { recursive: true });
console.log('works');
