/** The scripts in docs/backups.md upload and restore a backup. A local directory stands in for the remote. */
import { execFile, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { Cluster } from '../../lib/index.ts';
import { commandLine } from '../helpers/command/command.ts';
import { codeBlocks } from '../helpers/docs/markdown.ts';
import { readText } from '../helpers/project/project-files.ts';
import { needing } from '../helpers/runner/prerequisites.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

const rcloneTest = needing('rclone', spawnSync('rclone', ['version']).status === 0, test);

/** Runs a script of the guide, with `npx ringlet` mapped to the sources. Returns its last line. */
async function runScript(name: string, cwd: string, argument: string): Promise<string> {
  const blocks = codeBlocks(readText('docs/backups.md'));
  const { text } = blocks.find(({ fence }) => fence === `sh file=${name}`)!;
  const [node, main] = commandLine([]);
  const env = { ...process.env, node, main, RCLONE_CONFIG: path.join(cwd, 'rclone.conf') };
  const words = ['-c', `npx() { shift; "$node" "$main" "$@"; }\n${text}`, name, argument];
  const { stdout } = await promisify(execFile)('sh', words, { cwd, env });
  return stdout.trimEnd().split('\n').at(-1)!;
}

rcloneTest('a backup that rclone has uploaded can be restored on another machine', async (t) => {
  const [machine, remote, replacement] = [quickFolder(t), quickFolder(t), quickFolder(t)];
  let uploaded: string;
  {
    await using cluster = await Cluster.open({ dataDir: path.join(machine, 'data'), nodes: 3 });
    await cluster.map('teas').set('green', 2);
    uploaded = await runScript('upload.sh', machine, remote);
  }
  fs.rmSync(machine, { recursive: true });
  await runScript('download.sh', replacement, uploaded);
  const dataDir = path.join(replacement, 'data');
  await using restored = await Cluster.open({ dataDir, create: false });
  t.is(await restored.map('teas').get('green'), 2);
});
