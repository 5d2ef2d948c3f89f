/** How `ringlet try` starts a command. `npm run verify -- windows` also runs these cases through cmd.exe. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { formatCommand, launchOf } from '../../../lib/testing/try/command-line.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** Creates a directory with the given programs, and an environment that has it in its PATH. */
function withPrograms(t: ExecutionContext, ...names: string[]) {
  const directory = path.join(temporaryFolder(t), 'Program Files');
  fs.mkdirSync(directory);
  for (const name of names) fs.writeFileSync(path.join(directory, name), '');
  return { directory, env: { Path: `missing;"${directory}"`, PATHEXT: '.EXE;.CMD' } };
}

test('on Windows, an executable is started without a shell', (t) => {
  const { directory, env } = withPrograms(t, 'node.exe', 'node.cmd');
  const args = ['-t', 'two words', 'a&b', 'two\nlines'];
  for (const program of ['node', 'node.exe', path.join(directory, 'node')]) {
    t.deepEqual(launchOf([program, ...args], env, 'win32'), {
      file: path.join(directory, 'node.exe'),
      args,
      options: { env },
    });
  }
});

test('on Windows, the arguments of a batch file are quoted for cmd.exe', (t) => {
  const { directory, env } = withPrograms(t, 'npm', 'npm.cmd');
  const cases = [
    ['test', 'test'],
    ['', '""'],
    ['two words', '"two words"'],
    ['a&b|c>d^e', '"a&b|c>d^e"'],
    ['say "a & b"', '"say ""a & b"""'],
    ['C:\\a b\\', '"C:\\a b\\\\"'],
    ['a\\"b', '"a\\\\""b"'],
    ['%PATH%', '"%RINGLET_PERCENT%PATH%RINGLET_PERCENT%"'],
  ] as const;
  for (const [given, quoted] of cases) {
    t.deepEqual(launchOf(['npm', given], env, 'win32'), {
      file: 'cmd.exe',
      args: ['/d', '/v:off', '/s', '/c', `""${path.join(directory, 'npm.cmd')}" ${quoted}"`],
      options: { env: { ...env, RINGLET_PERCENT: '%' }, windowsVerbatimArguments: true },
    });
  }
  t.throws(() => launchOf(['npm', 'two\nlines'], env, 'win32'), { message: /line breaks/ });
});

test('only a command that is a single string is run by the shell', (t) => {
  for (const platform of ['win32', 'linux'] as const) {
    t.true(launchOf(['a && b'], {}, platform).options.shell);
    t.falsy(launchOf(['missing', '&&', 'b'], {}, platform).options.shell);
  }
});

test("a command is printed with the quotes of the platform's shell", (t) => {
  const command = ['npm', 'test', "Ann's cart"];
  t.is(formatCommand(command, 'win32'), `npm test "Ann's cart"`);
  t.is(formatCommand(command, 'linux'), `npm test 'Ann'\\''s cart'`);
});
