// Prints one line for each collection: its definition, its indexes, and a digest of its documents as BSON.

const sorted = object => Object.fromEntries(Object.entries(object).sort(([a], [b]) => a < b ? -1 : 1));
const collections = db.getCollectionInfos().filter(({name}) => !/^system\.(views|buckets\.)/.test(name));
for (const {name, type, options} of collections.sort((a, b) => a.name < b.name ? -1 : 1)) {
    const order = options.capped ? {$natural: 1} : {_id: 1};
    const documents = db.getCollection(name).find({}, {}, {raw: true}).sort(order).toArray();
    const digest = require("crypto").createHash("sha256").update(Buffer.concat(documents)).digest("hex");
    const indexes = type === "view" ? [] : db.getCollection(name).getIndexes();
    print(name, type, documents.length, digest, EJSON.stringify(sorted(options)), indexes.map(it => EJSON.stringify(sorted(it))).sort().join());
}
