/** Tests an in-memory cluster without a writable directory, as in a container with a read-only file system. */
import { execFile } from 'node:child_process';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { projectFolder } from '../../helpers/project/project-files.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

/** Runs in a child process, because the temporary directory is a process-wide setting. */
async function run(program: string, TMPDIR: string): Promise<string> {
  const entry = (name: string) =>
    JSON.stringify(pathToFileURL(path.join(projectFolder, name)).href);
  const text = program.replace('INDEX', entry('lib/index.ts'));
  const args = ['--no-warnings', '--input-type=module', '--eval', text];
  const { stdout } = await promisify(execFile)(process.execPath, args, {
    env: { ...process.env, TMPDIR, TEMP: TMPDIR, TMP: TMPDIR },
  });
  return stdout;
}

test('an in-memory cluster needs no writable directory, even when nodes join or restart', async (t) => {
  const program = `
    import { Cluster } from INDEX;
    const cluster = await Cluster.open({ nodes: 3, threads: 1, durability: 'memory' });
    const teas = cluster.map('teas');
    await teas.set('green', 2);
    await cluster.node('a').kill();
    await cluster.node('a').restart();
    const change = await cluster.plan().join('d').leave('b').commit();
    await change.done;
    console.log(await teas.get('green'));
    await cluster.close();
    await Cluster.open({ nodes: 3 }).catch(({ code }) => console.log(code));
  `;
  t.is(await run(program, path.join(quickFolder(t), 'missing')), '2\nRINGLET_DATADIR\n');
});
