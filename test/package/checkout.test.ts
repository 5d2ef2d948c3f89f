/** A checkout of the repository also works on Windows. `npm run verify -- windows` runs one under Wine. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { projectFolder, readText } from '../helpers/project/project-files.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

test('Git for Windows checks out text with LF and leaves fixtures unchanged', (t) => {
  const directory = temporaryFolder(t);
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'core.autocrlf=true', ...args], { cwd: directory, stdio: 'pipe' });
  const files = {
    'lib/index.ts': 'one\ntwo\n',
    '.ci/run': 'one\ntwo\n',
    'test/data/fixture.json': 'one\r\ntwo\n',
    'docs/pictures/nodes.png': 'one\r\ntwo\n',
  };
  fs.copyFileSync(
    path.join(projectFolder, '.gitattributes'),
    path.join(directory, '.gitattributes'),
  );
  for (const [name, content] of Object.entries(files)) {
    fs.mkdirSync(path.dirname(path.join(directory, name)), { recursive: true });
    fs.writeFileSync(path.join(directory, name), content);
  }
  git('init');
  git('add', '.');
  git('checkout-index', '--all', '--prefix=checkout/');
  for (const [name, content] of Object.entries(files)) {
    t.is(fs.readFileSync(path.join(directory, 'checkout', name), 'utf8'), content, name);
  }
});

test('the build and the test runner do not execute the shell scripts in node_modules/.bin', (t) => {
  const files = fs.globSync(['*.js', 'test/{checks,together}/*.{js,ts}'], { cwd: projectFolder });
  t.true(files.includes('build.js'));
  t.deepEqual(
    files.filter((file) => readText(file).includes('node_modules/.bin')),
    [],
  );
});

test('npm scripts do not need a POSIX shell', (t) => {
  const posixOnly = /['$`;*]|(?:^|&& )(?:\w+=|\.\/|(?:rm|cp|mv|sh|bash|export) )/;
  for (const script of ['rm -rf dist', 'A=1 node a.js', "ava --match='a'", 'node a.js && ./b']) {
    t.regex(script, posixOnly);
  }
  const { scripts } = JSON.parse(readText('package.json')) as { scripts: Record<string, string> };
  for (const script of Object.values(scripts)) t.notRegex(script, posixOnly);
});
