/** The programs in `examples/` run, and print what the comments after their `console.log` calls say. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { firstMissingLine } from '../../helpers/docs/expected-output.ts';
import { predictedLines } from '../../helpers/docs/markdown.ts';
import { projectFolder, readText } from '../../helpers/project/project-files.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const examples = [...fs.readdirSync(path.join(projectFolder, 'examples')), 'blog/main.ts'];
// A workload is not a program, and runs in the tests of `ringlet bench`.
for (const name of examples.filter((one) => /(?<!-workload)\.ts$/.test(one))) {
  test.serial(`examples/${name} runs and prints the output that its comments show`, async (t) => {
    const file = path.join(projectFolder, 'examples', name);
    const { stdout } = await promisify(execFile)(process.execPath, [file], { cwd: quickFolder(t) });
    t.is(firstMissingLine(stdout, predictedLines(readText(`examples/${name}`))), null, stdout);
    t.not(stdout, '');
  });
}

test('no example has a `using` declaration, which Node.js 22 cannot parse', (t) => {
  const files = fs.globSync('examples/**/*.ts', { cwd: projectFolder });
  t.true(files.length > 0);
  for (const file of files) t.notRegex(readText(file), /\busing \w+ =/, file);
});
