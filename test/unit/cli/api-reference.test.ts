/**
 * Checks that the API reference shows each public declaration once, and nothing internal.
 * `test/package/package.test.ts` checks that these pages match the package.
 */
import test from 'ava';
import { entryPoints, pagesOf } from '../../helpers/docs/entry-points.ts';
import { documents } from '../../helpers/docs/markdown.ts';
import { readText } from '../../helpers/project/project-files.ts';

const pages = entryPoints.flatMap(pagesOf);
const texts = pages.map((page) => readText(`docs/${page}`));
const reference = texts.join('\n');

function repeated(items: readonly string[]): string[] {
  return items.filter((item, index) => items.indexOf(item) !== index);
}

test('API reference: each entry point has its pages, and the index links to them', (t) => {
  t.deepEqual(
    documents.filter((name) => name.startsWith('docs/api-')).sort(),
    pages.map((page) => `docs/${page}`).sort(),
  );
  for (const { name, page } of entryPoints) {
    t.true(readText('docs/api.md').includes(`[\`${name}\`](${page})`), name);
  }
  for (const page of pages) t.true(readText('docs/api.md').includes(`](${page})`), page);
});

test('API reference: clusters, maps and buckets are on separate pages', (t) => {
  const pagesWith = (name: string) =>
    pages.filter((_page, index) => texts[index]!.includes(`\n### ${name}\n`));
  t.deepEqual(['Cluster', 'ClusterMap', 'Bucket'].map(pagesWith), [
    ['api-ringlet.md'],
    ['api-maps.md'],
    ['api-buckets.md'],
  ]);
});

test('API reference: every export has a section, except for the internal ones', (t) => {
  const names = entryPoints.flatMap(({ record }) => {
    const [exported] = readText(record).split('\n## ');
    return exported!.match(
      /(?<=^(?:export )?(?:declare )?(?:class|const|function|interface|type) )\w+/gm,
    )!;
  });
  t.deepEqual(
    names.filter((name) => !reference.includes(`\n### ${name}\n`)),
    ['ConnectOptions', 'World', 'WorldObserver'],
  );
});

test('API reference: no page shows an import path, an inspect hook or an internal member', (t) => {
  const internal = /import\(['"]|\[inspect\]|internal use|\binternal\.|applications should use/i;
  t.deepEqual(
    reference.split('\n').filter((line) => internal.test(line)),
    [],
  );
});

test('API reference: public signatures use only approved types that are not exported', (t) => {
  const names = texts.flatMap(
    (text) => text.split('\n## Supporting types\n')[1]?.match(/(?<=^### ).+/gm) ?? [],
  );
  t.deepEqual(
    names.sort(),
    [
      'AdmissionCounts',
      'BatchKey',
      'BatchValue',
      'BetweenKeys',
      'BucketOrMap',
      'ByConstraint',
      'CheckedDefinition',
      'CheckedFields',
      'DeferredNever',
      'EventOf',
      'Failure',
      'Fixed',
      'ForPlainKeys',
      'ForTypeParameter',
      'GenericMap',
      'Given',
      'GroupOptions',
      'ItemWithValue',
      'KeyBounds',
      'KeyInGroup',
      'KeyOfBucketOrMap',
      'KindOfKey',
      'Labels',
      'LongKeyType',
      'NodeClock',
      'OpenReport',
      'ReportedKey',
      'RequiredValue',
      'RingletErrorOptions',
      'TestServer',
      'VersionVector',
      'VersionVectorEntry',
      'WithGroup',
      'WithRange',
    ],
    'Export the new type, or start the comment of the member that uses it with "For internal use".',
  );
});

test('API reference: no declaration is printed twice', (t) => {
  // Pagination and the web UI have unrelated types with this name.
  t.deepEqual(repeated(reference.match(/(?<=^### ).+/gm)!), ['PageOptions']);
  // Unrelated members can have the same one-line description, such as "The node's id."
  const members = repeated(reference.match(/^- `.*\n {2}.{120,}/gm)!);
  // Maps and buckets each declare this option, in the same words.
  t.deepEqual(
    members.map((member) => member.split('`')[1]),
    ['signal?: AbortSignal'],
  );
});

test('API reference: no page repeats a description from the configuration page', (t) => {
  const descriptions = readText('docs/configuration.md').match(/(?<=\| )[^|\n]{120,}(?= \|$)/gm)!;
  t.deepEqual(
    descriptions.filter((description) => reference.includes(description)),
    [],
  );
});
