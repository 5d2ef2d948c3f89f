/** Tests that an application's preload does not run again in Ringlet's threads and child processes. */
import fs from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { runBriefly, runCommand } from '../helpers/command/command.ts';
import test from '../helpers/runner/serial.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

const commands: Record<string, (data: string) => string[]> = {
  'a cluster': (data) => ['start', '--nodes', '3', '--data', data],
  'a background cluster': (data) => ['start', '--nodes', '3', '--data', data, '--background'],
};

for (const [name, argumentsOf] of Object.entries(commands)) {
  test(`${name} runs each preload only once`, async (t) => {
    const directory = temporaryFolder(t);
    const data = path.join(directory, 'data');
    t.teardown(async () => void (await runBriefly(['stop', '--data', data])));
    const preload = (id: string): string => {
      const file = path.join(directory, `preload ${id}.cjs`);
      fs.writeFileSync(file, `require('node:fs').appendFileSync(__dirname + '/runs', '${id}');`);
      return file;
    };
    const { status, stderr } = await runCommand(argumentsOf(data), {
      nodeOptions: ['-r', preload('b'), `--import=${pathToFileURL(preload('c'))}`, '--expose-gc'],
      env: { NODE_OPTIONS: `--require ${JSON.stringify(preload('a'))} --title=shop` },
    });
    t.is(status, 0, stderr);
    t.is(fs.readFileSync(path.join(directory, 'runs'), 'utf8'), 'abc');
  });
}
