// Writes src as CommonJS into cjs, for loaders that cannot require an ES module. npm runs this when it packs or installs from git.
// It needs no compiler, because src uses only named imports and exports, each at the start of a line, and has no circle of imports.
/* eslint-env node */

import { mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { compileFunction } from 'node:vm';

// Before 20.16, Node lacks process.getBuiltinModule. Bundlers leave a call of this form alone.
const BUILTIN = `
const load = module.constructor.prototype.require;
if (load) exports.builtin = (name) => builtin(name) ?? load.call(module, name);
`;

/** Each line keeps its number. */
function convert(source) {
  const exported = [];
  const body = source
    .replace(/^(import|export) \{([\w\s,]+)\} from ('[^']+');/gm, (_, keyword, names, path) => {
      if (keyword === 'export') exported.push(...names.match(/\w+/g));
      return `const {${names}} = require(${path});`;
    })
    .replace(/^export ((?:const|class|(?:async )?function\*?) (\w+))/gm, (_, declaration, name) => {
      exported.push(name);
      return declaration;
    });
  return `'use strict'; ${body}\n${exported.map((name) => `exports.${name} = ${name};\n`).join('')}`;
}

const [src, cjs] = ['src', 'cjs'].map((name) => join(dirname(process.argv[1]), name));
rmSync(cjs, { recursive: true, force: true });
mkdirSync(cjs);
writeFileSync(join(cjs, 'package.json'), '{ "type": "commonjs" }\n');
for (const filename of readdirSync(src).filter((name) => name.endsWith('.js'))) {
  const text = convert(readFileSync(join(src, filename), 'utf8')) + (filename === 'builtin.js' ? BUILTIN : '');
  compileFunction(text, [], { filename }); // throws for any other form of import or export
  writeFileSync(join(cjs, filename), text);
}
