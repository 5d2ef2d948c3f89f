/**
 * Checks the docs against the source: generated parts are current, and the paths, links, scripts and
 * dependencies that they mention exist. Their code blocks run in `test/cli/documents.test.ts`.
 */
import path from 'node:path';
import test from 'ava';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { errorCodes } from '../../../lib/core/error-codes.ts';
import { type ErrorCode, RingletError } from '../../../lib/core/errors.ts';
import { commandChecks } from '../../checks/commands.ts';
import { helpScreens } from '../../helpers/docs/command-help.ts';
import { regenerate } from '../../helpers/docs/generated-parts.ts';
import { anchorsOf, codeBlocks, documents } from '../../helpers/docs/markdown.ts';
import { isThere, readText } from '../../helpers/project/project-files.ts';
import { pathsIn } from '../../helpers/project/tidy-rules.ts';
import { readTexts } from '../../helpers/project/tidy-sources.ts';

test('the generated parts of the docs are current', (t) => {
  const stale = '<!-- begin: limits -->\nold\n<!-- end: limits -->';
  t.not(regenerate(stale), stale);
  t.throws(() => regenerate('<!-- begin: limits -->'), { message: /no end marker/ });
  for (const name of documents) {
    const isCurrent = regenerate(readText(name)) === readText(name);
    t.true(isCurrent, `${name}: run \`npm run docs\``);
  }
});

test('the default limits in docstrings match the code', (t) => {
  // The source is read, because the reference omits the internal limits.
  const members = readText('lib/core/config/limits.ts').matchAll(
    /@default (\d+)[^/]*\/\s+readonly (\w+)/g,
  );
  const named = [...members].map(([, byDefault, name]) => [name, Number(byDefault)]);
  t.deepEqual(Object.fromEntries(named), { ...defaultLimits });
});

test('every file that the docs mention exists', (t) => {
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

test('every link between documents points to an existing file and heading', (t) => {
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

test('pages that the source refers to exist, in error messages and help as well as in comments', (t) => {
  const mentions = readTexts()
    .filter((file) => /^(?:lib|actors|workers|examples|bench)\//.test(file.path))
    .flatMap((file) =>
      [...file.text.matchAll(/(?:\bdocs\/|\]\()([\w-]+\.md)(?:#([\w-]+))?/g)].map(
        ([, page, anchor]) => ({ file: file.path, page: `docs/${page}`, anchor }),
      ),
    );
  t.true(mentions.some(({ file }) => file === 'lib/core/base/check.ts'));
  const isBroken = ({ page, anchor }: (typeof mentions)[number]) =>
    !isThere(page) || (anchor !== undefined && !anchorsOf(readText(page)).includes(anchor));
  t.deepEqual(mentions.filter(isBroken), []);
});

test('messages and help refer to pages by their path in a project that has installed the package', (t) => {
  const lines = readTexts()
    .filter((file) => /^(?:lib|actors|workers)\//.test(file.path))
    .flatMap((file) => file.text.match(/^(?! *(?:\/?\*|\/\/)).*\bdocs\/[\w-]+\.md.*/gm) ?? []);
  t.not(lines.length, 0);
  t.deepEqual(
    lines.filter((line) => !line.includes('node_modules/ringlet/docs/')),
    [],
  );
});

test('the README links to every page of the manual', (t) => {
  const readme = readText('README.md');
  // The index of the API reference links to the pages of the entry points.
  const pages = documents.filter((name) => /^docs\/(?!api-)/.test(name));
  t.deepEqual(
    pages.filter((name) => !readme.includes(`](${name})`)),
    [],
  );
});

test('the manual and the guide for contributors stay short', (t) => {
  // This counts as `wc -w` does, so it includes code blocks and the markup of tables.
  const wordCount = (text: string) => text.match(/\S+/g)!.length;
  const pages = documents.filter((name) => /^docs\/(?!api)/.test(name));
  const manualCount = wordCount(pages.map((name) => readText(name)).join('\n'));
  t.true(manualCount <= 40_000, `The manual has ${manualCount} words.`);
  const guideCount = wordCount(readText('CONTRIBUTING.md'));
  t.true(guideCount <= 2500, `CONTRIBUTING.md has ${guideCount} words.`);
});

test('every written page links to the guarantees', (t) => {
  const pages = documents.filter((name) => /^docs\/(?!api|guarantees)/.test(name));
  t.deepEqual(
    pages.filter((name) => !readText(name).includes('](guarantees.md')),
    [],
  );
});

test('commands that the docs show for a checkout are run by CI', (t) => {
  const ci = [
    readText('.ci/prepare.sh'),
    ...commandChecks(1).map(({ argv }) => argv.join(' ')),
  ].join('\n');
  const commands = documents
    .flatMap((name) => codeBlocks(readText(name)))
    .filter(({ fence }) => fence === 'sh checkout')
    .flatMap(({ text }) => text.replace(/#.*/g, '').split(/&&|\n/))
    .map((command) => command.trim());
  t.true(commands.includes('npm start'));
  t.deepEqual(
    commands.filter((command) => !ci.includes(command)),
    [],
  );
});

test('the CLI reference lists every command and exit status', async (t) => {
  const screens = await helpScreens();
  const page = readText('docs/configuration.md');
  const commands = [...screens.keys()].filter((command) => /^\w+$/.test(command));
  t.deepEqual(page.match(/(?<=^\| `ringlet )\w+/gm), commands);
  const statuses = [...screens.values()].flatMap(
    (help) => help.slice(help.indexOf('\nExit status:')).match(/(?<=^ {2})\d+/gm) ?? [],
  );
  t.deepEqual(page.match(/(?<=^\| )\d+/gm)?.sort(), [...new Set(statuses)].sort());
});

test('commands and flags that the prose mentions exist', async (t) => {
  const screens = await helpScreens();
  const isKnown = (command: string): boolean => {
    // Everything after ` -- ` belongs to another command.
    const words = command.replace(/ -- .*/, '').split(' ');
    const help = screens.get(words.slice(0, 2).join(' ')) ?? screens.get(words[0]!);
    if (help === undefined) return false;
    const flags = words.filter((word) => /^--?[a-z]/i.test(word));
    return flags.every((flag) => new RegExp(`^ {2}(-\\w, )?${flag}[ ,]`, 'm').test(help));
  };
  t.true(['bench --clients 8', 'paper fig8 --out'].every(isKnown));
  t.false(['bench --ui', 'stop --nodes 3', 'migrate'].some(isKnown));
  for (const name of documents) {
    const prose = readText(name).replace(/\s+/g, ' ');
    const commands = [...prose.matchAll(/`(?:npx )?ringlet ([a-z][^`]*)`/g)].map(([, one]) => one!);
    t.deepEqual(
      commands.filter((command) => !isKnown(command)),
      [],
      name,
    );
  }
});

test('every npm script that the docs mention exists', (t) => {
  const { scripts } = JSON.parse(readText('package.json')) as { scripts: Record<string, string> };
  for (const name of documents) {
    for (const [, script = ''] of readText(name).matchAll(/npm run (?:-s )?([\w:-]+)/g)) {
      t.true(Object.hasOwn(scripts, script), `${name}: npm run ${script}`);
    }
  }
});

test('every error code has a section in docs/errors.md with its description and advice', (t) => {
  const [, ...sections] = readText('docs/errors.md').split('\n### ');
  const names = sections.map((section) => section.slice(0, section.indexOf('\n')));
  t.deepEqual(names, Object.keys(errorCodes));
  for (const [code, { advice, definite }] of Object.entries(errorCodes)) {
    const section = sections[names.indexOf(code)]!;
    t.regex(section, /^[A-Z`].+\.\*?$/m, code);
    t.is(section.includes('may have been applied.*'), definite !== true, code);
    t.true(section.includes(advice), code);
    const { help } = new RingletError(code as ErrorCode, '');
    const [file, anchor] = help.split('#');
    // The path is relative to the directory of an application that has installed the package.
    t.is(file, 'node_modules/ringlet/docs/errors.md');
    t.true(anchorsOf(readText('docs/errors.md')).includes(anchor!), code);
  }
});

test('docs/errors.md lists exactly the warning codes of the source', (t) => {
  const source = readTexts()
    .filter((file) => /^(?:lib|actors|workers)\//.test(file.path))
    .map((file) => file.text)
    .join('\n');
  // Every such string is a code, except for the constants that name environment variables.
  const codes = source.match(/(?<=(?<!const [A-Z_]+ = )')RINGLET_\w+(?=')/g)!;
  // A warning can also share its code with an error.
  const emitted = [...source.matchAll(/(?:emitWarning|warnOnce|warn\?\.)\([^;]*?'(RINGLET_\w+)'/g)];
  const warnings = new Set([
    ...codes.filter((code) => !Object.hasOwn(errorCodes, code)),
    ...emitted.map(([, code]) => code!),
  ]);
  t.deepEqual(readText('docs/errors.md').match(/(?<=^\| `)RINGLET_\w+/gm), [...warnings].sort());
});

test('CONTRIBUTING.md explains every dependency', (t) => {
  const { dependencies, devDependencies } = JSON.parse(readText('package.json')) as Record<
    'dependencies' | 'devDependencies',
    Record<string, string>
  >;
  const [, section = ''] = readText('CONTRIBUTING.md').split('\n## Dependencies\n');
  const [own = ''] = section.split('\n## ');
  const [table = '', list = ''] = own.split('\n### Development dependencies\n');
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
