/**
 * The documents against the sources: what is made from them is up to date, every error has its section, and paths, links,
 * commands and dependencies that are named are there. Their programs run in `test/threads/programs/examples.test.ts`.
 */
import path from 'node:path';
import test from 'ava';
import { defaultLimits } from '../../../lib/config.ts';
import { type ErrorCode, errorCodes, RingletError } from '../../../lib/errors.ts';
import { configMembers, documents, regenerate } from '../../helpers/project/documents.ts';
import { isThere, readText } from '../../helpers/project/project-files.ts';
import { pathsIn } from '../../helpers/project/tidy-rules.ts';

test('tables that are made from the sources are up to date', (t) => {
  const stale = '<!-- begin: layers -->\nold\n<!-- end: layers -->';
  t.not(regenerate(stale), stale);
  t.throws(() => regenerate('<!-- begin: layers -->'));
  for (const name of documents) {
    const isCurrent = regenerate(readText(name)) === readText(name);
    t.true(isCurrent, `${name}: run \`npx node test/helpers/project/update-documents.ts\``);
  }
});

test('the defaults that docstrings name are those of the code', (t) => {
  const named = configMembers('Limits').map(({ name, byDefault }) => [
    name,
    Number.parseInt(byDefault, 10),
  ]);
  t.deepEqual(Object.fromEntries(named), { ...defaultLimits });
});

test('files that the documents name are there', (t) => {
  t.deepEqual(
    pathsIn('see `lib/no-such-file.ts`.').filter((name) => !isThere(name)),
    ['lib/no-such-file.ts'],
  );
  for (const name of documents) {
    t.deepEqual(
      pathsIn(readText(name)).filter((file) => !isThere(file)),
      [],
      name,
    );
  }
});

test('links between the documents lead to a file, and to a heading of it', (t) => {
  t.deepEqual(anchorsOf('# What is not\n\n## `put`, again\n'), ['what-is-not', 'put-again']);
  for (const name of documents) {
    for (const [, link = ''] of readText(name).matchAll(/\]\(((?!https?:)[^)]+)\)/g)) {
      const [file = '', anchor] = link.split('#');
      const target = file === '' ? name : path.posix.join(path.posix.dirname(name), file);
      t.true(isThere(target), `${name}: ${link}`);
      const isFound = anchor === undefined || anchorsOf(readText(target)).includes(anchor);
      t.true(isFound, `${name}: ${link}`);
    }
  }
});

/** What the headings of a document are linked by. */
function anchorsOf(document: string): string[] {
  return [...document.matchAll(/^#+ (.+)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\w\- ]/g, '')
      .replaceAll(' ', '-'),
  );
}

test('scripts that the documents name are there', (t) => {
  const { scripts } = JSON.parse(readText('package.json')) as { scripts: Record<string, string> };
  for (const name of documents) {
    for (const [, script = ''] of readText(name).matchAll(/npm run (?:-s )?([\w:-]+)/g)) {
      t.true(Object.hasOwn(scripts, script), `${name}: npm run ${script}`);
    }
  }
});

test('every error says what to do, and has a section that says what happened', (t) => {
  const [, ...sections] = readText('docs/errors.md').split('\n### ');
  const names = sections.map((section) => section.slice(0, section.indexOf('\n')));
  t.deepEqual(names, Object.keys(errorCodes));
  for (const [code, { advice, definite }] of Object.entries(errorCodes)) {
    const section = sections[names.indexOf(code)]!;
    t.regex(section, /^\*?[A-Z`].+\.$/m, code);
    t.is(section.includes('*Definite for reads.* '), definite === 'reads', code);
    t.is(section.includes('*Not definite.* '), !definite, code);
    const { message, help } = new RingletError(code as ErrorCode, '');
    t.true(message.endsWith(`(${advice})`), code);
    const [file, anchor] = help.split('#');
    // The path leads there from the folder of a program that has installed the package.
    t.is(file, 'node_modules/ringlet/docs/errors.md');
    t.true(anchorsOf(readText('docs/errors.md')).includes(anchor!), code);
  }
});

test('every dependency has its reason', (t) => {
  const { dependencies, devDependencies } = JSON.parse(readText('package.json')) as Record<
    'dependencies' | 'devDependencies',
    Record<string, string>
  >;
  const [, section = ''] = readText('CONTRIBUTING.md').split('\n## Dependencies\n');
  const [own = ''] = section.split('\n## ');
  const [table = '', list = ''] = own.split('\nTo develop:\n');
  const reasoned = [...table.matchAll(/^\| `([^`]+)` \| \S/gm)].map(([, name]) => name!);
  t.deepEqual(reasoned.sort(), Object.keys(dependencies).sort());
  const named = [...list.matchAll(/`([^`]+)`/g)].map(([, name]) => name!);
  t.deepEqual(
    named.filter((name) => !/^(?:bench|test)\//.test(name)).sort(),
    Object.keys(devDependencies).sort(),
  );
});

test('the changelog has an entry for the version', (t) => {
  const { version } = JSON.parse(readText('package.json')) as { version: string };
  t.true(readText('CHANGELOG.md').includes(`\n## ${version}\n`), version);
});
