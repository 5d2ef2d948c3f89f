/** Every code block of the docs compiles and runs against the packed package, and prints what the page shows. */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { codeBlocks, documents, programOf } from '../helpers/docs/markdown.ts';
import { followPage } from '../helpers/docs/page-run.ts';
import { createReaderProject, type ReaderProject } from '../helpers/docs/reader-project.ts';
import { projectFolder, readText } from '../helpers/project/project-files.ts';
import { openQuickFolder } from '../helpers/store/quick-folder.ts';

let root: string | undefined;
let installed: Promise<ReaderProject> | undefined;

function readerProject(): Promise<ReaderProject> {
  root ??= openQuickFolder();
  installed ??= createReaderProject(root);
  return installed;
}

test.after.always(() => {
  if (root !== undefined) fs.rmSync(root, { recursive: true, force: true });
});

const block = (fence: string, text: string) => `\`\`\`${fence}\n${text}\n\`\`\`\n`;

test.serial(
  'the docs checker fails a page whose code block fails, prints other output or cannot be run',
  async (t) => {
    const project = await readerProject();
    const broken = [
      [block('ts', 'console.log(1 + 1); // 3'), /The page shows\n3/],
      [block('ts', 'throw new Error();'), /exited with 1/],
      [block('sh', 'false\ntrue'), /exited with 1/],
      [block('sh status=1', 'true'), /exited with 0/],
      [block('sh', 'npm install no-such-package'), /unknown package/],
      [block('sh', 'echo 12 ops/s') + block('text output', '3 puts/s'), /The page shows\n3 puts/],
      [block('text', '$ npx ringlet start\n> set a b\nsaved'), /The page shows\nsaved/],
      [block('js', '1'), /No test runs a "js" block/],
    ] as const;
    for (const [page, message] of broken)
      await t.throwsAsync(followPage(page, project), { message });
    await followPage(
      block('sh', 'echo 1,200 ops/s in all') + block('text output', '3 ops/s ...'),
      project,
    );
  },
);

for (const name of documents) {
  if (codeBlocks(readText(name)).length === 0) continue;
  test.serial(`the examples in ${name} run`, async (t) => {
    await t.notThrowsAsync(followPage(readText(name), await readerProject()));
  });
}

test.serial('the TypeScript in the docs compiles', async (t) => {
  const directory = (await readerProject()).createDirectory();
  const pages = documents.map((name) => [name, readText(name)] as const);
  for (const [name, text] of [['wrong', block('ts', "import { no } from 'ringlet';")], ...pages]) {
    fs.mkdirSync(path.join(directory, name!), { recursive: true });
    const files = codeBlocks(text!)
      .filter(({ fence }) => fence.startsWith('ts file='))
      .map((one) => [path.basename(one.fence.slice('ts file='.length)), one.text]);
    for (const [file, source] of [['page-program.mts', programOf(text!)], ...files]) {
      fs.writeFileSync(path.join(directory, name!, file!), source!);
    }
  }
  const settings = {
    extends: path.join(projectFolder, 'tsconfig.json'),
    compilerOptions: { noUnusedLocals: false, rewriteRelativeImportExtensions: false },
    include: ['**/*'],
  };
  fs.writeFileSync(path.join(directory, 'tsconfig.json'), JSON.stringify(settings));
  fs.writeFileSync(path.join(directory, 'package.json'), '{ "type": "module" }');
  const compiler = path.join(projectFolder, 'node_modules/typescript-native/bin/tsc');
  const options = { cwd: directory, encoding: 'utf8' } as const;
  const { stdout } = spawnSync(process.execPath, [compiler, '--pretty', 'false'], options);
  const errors = stdout.split('\n').filter((line) => line.includes('error TS'));
  const isExpected = (error: string) => /^wrong\/.*no exported member/.test(error);
  t.is(errors.filter(isExpected).length, 1);
  t.deepEqual(
    errors.filter((error) => !isExpected(error)),
    [],
  );
});
