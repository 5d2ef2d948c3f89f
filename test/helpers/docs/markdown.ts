/** Reads the project's Markdown documents: their code blocks, headings and embedded programs. */
import fs from 'node:fs';
import path from 'node:path';
import { projectFolder } from '../project/project-files.ts';

/** The paths of all documents, relative to the project's root. */
export const documents: readonly string[] = ['.', 'bench', 'docs', 'test'].flatMap((directory) =>
  fs
    .readdirSync(path.join(projectFolder, directory))
    .filter((name) => name.endsWith('.md'))
    .map((name) => path.posix.join(directory, name)),
);

export interface CodeBlock {
  /** Everything after the opening fence, such as `sh status=1`. */
  readonly fence: string;
  readonly text: string;
}

/** Returns the code blocks of a document in order, including those that are indented in a list. */
export function codeBlocks(document: string): CodeBlock[] {
  const blocks = document.matchAll(/^( *)```(.*)\n([\s\S]*?)^\1```$/gm);
  return [...blocks].map(([, indent, fence, text]) => ({
    fence: fence!,
    text: text!.replace(new RegExp(`^${indent}`, 'gm'), ''),
  }));
}

/**
 * Joins the plain `ts` blocks of a document into one program. The first block is at the top level
 * and each later one is in braces, so it can use the first block's variables. Imports are hoisted,
 * and the `close` calls that end the first block are moved to the end of the program.
 *
 * @returns an empty string if there are no such blocks
 */
export function programOf(document: string): string {
  const imports = new Set<string>();
  const blocks = codeBlocks(document).filter(({ fence }) => fence === 'ts');
  const bodies = blocks.map(({ text }) =>
    text.replace(/^import [^;]*;\n/gm, (statement) => {
      imports.add(statement);
      return '';
    }),
  );
  const [first = '', ...others] = bodies;
  const closeAt = first.search(/(?:(?<=\n)await \w+\.close\(\);.*\n)*$/);
  const later = others.map((body) => `{\n${body}}\n`);
  return [...imports, first.slice(0, closeAt), ...later, first.slice(closeAt)].join('');
}

/** Returns the output that a program's comments predict, as in `console.log(1 + 1); // 2`. */
export function predictedLines(program: string): string[] {
  return [...program.matchAll(/^ *console\.log\(.*\); \/\/ (.*)$/gm)].map(([, line]) => line!);
}

/** Returns the anchors that GitHub generates for a document's headings. */
export function anchorsOf(document: string): string[] {
  const prose = document.replace(/^( *)```[\s\S]*?^\1```$/gm, '');
  return [...prose.matchAll(/^#+ (.+)$/gm)].map(([, heading]) => anchorOf(heading!));
}

export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\w\- ]/g, '')
    .replaceAll(' ', '-');
}

/** Joins items as in "a, b and c". */
export function listOf(items: readonly string[]): string {
  return new Intl.ListFormat('en-GB').format(items);
}
