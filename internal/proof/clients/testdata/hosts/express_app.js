// An Express application. When the reader of a stream leaves, Node destroys the stream, and no signal tells the client.
/* eslint-env node */
import { pipeline, Readable, Transform } from 'node:stream';
import { Dunlin } from 'dunlindb';
import express from 'express';

const db = new Dunlin(String(process.env.DUNLIN_URL).split(','));
const strong = db.bucket('strong');
const app = express();

/** @param {string} key */
async function read(key) {
  const entry = await strong.get(key);
  if (!entry) throw new Error(`${key} is absent`);
  return entry.text();
}

app.get('/get', (_, response, fail) => read('greeting').then((text) => response.send(text), fail));

app.get('/add', (_, response, fail) => db.bucket('counter').add('hits', 1).then(() => response.send('ok'), fail));

// Counts in two steps, which only the lock makes exact.
app.get('/locked', (_, response, fail) => {
  const count = async () => strong.put('guarded', String(Number(await read('guarded')) + 1));
  strong.withLock('guard', count).then(() => response.send('ok'), fail);
});

app.get('/many', (request, response, fail) => {
  const puts = Array.from({ length: Number(request.query.n) }, (_, i) => db.bucket('many').put(String(i), 'x'));
  Promise.all(puts).then(() => response.send('ok'), fail);
});

app.get('/stream/watch', (_, response) => {
  const lines = new Transform({ objectMode: true, transform: (entry, _, done) => done(null, `${entry.text()}\n`) });
  pipeline(Readable.from(strong.watch('greeting')), lines, response, () => {}); // it ends only when the reader leaves
});

app.listen(Number(process.argv[3]), process.argv[2]);
