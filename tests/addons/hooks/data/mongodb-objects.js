// Creates every kind of collection, index and value that the manual of MongoDB Community lists.

db.types.insertMany([
    {
        _id: "scalars",
        double: Double(1),
        negativeZero: Double(-0),
        special: [NaN, Infinity, -Infinity],
        string: "café😀\0after",
        objectId: ObjectId(),
        boolean: true,
        date: new Date(-1),
        null: null,
        regex: BSONRegExp("^a.b$", "imsux"),
        code: Code("function () {}"),
        codeWithScope: Code("function () { return a; }", {a: 1}),
        symbol: BSONSymbol("symbol"),
        int: Int32(1),
        timestamp: Timestamp({t: 1, i: 2}),
        longs: [Long("1"), Long("9223372036854775807")],
        decimal: Decimal128("1.10"),
        minKey: MinKey(),
        maxKey: MaxKey(),
        reference: DBRef("types", 1),
    },
    {_id: "binary", uuid: UUID(), subtypes: [0, 1, 2, 5, 128].map(subtype => BinData(subtype, "AAECAwQFBgcICQoLDA0O/w=="))},
    // A JavaScript object would sort the numeric names.
    {_id: "names", order: new Map([["b", 1], ["2", 2], ["1", 3]]), "dotted.name": 1, nested: {$dollar: 1}, "": [[], {}]},
    {_id: {compound: 1}},
]);
db.large.insertOne({text: "x".repeat(15 << 20)});
// An insert would replace the empty timestamp with the current time.
db.types.updateOne({_id: "scalars"}, [{$set: {emptyTimestamp: Timestamp({t: 0, i: 0})}}]);
db.many.insertMany(Array.from({length: 1000}, (_, n) => ({n})));
db.createCollection("empty");
db.getCollection("odd name.with/é%*").insertOne({});

db.createCollection("capped", {capped: true, size: 65536, max: 200});
db.capped.insertMany(Array.from({length: 300}, (_, n) => ({_id: 300 - n})));
const clusteredIndex = {key: {_id: 1}, unique: true, name: "by_id"};
db.createCollection("clustered", {clusteredIndex, expireAfterSeconds: 1500000000});
db.clustered.insertMany([{_id: new Date()}, {_id: "b"}]);
db.clustered.createIndex({other: 1});
db.createCollection("images", {changeStreamPreAndPostImages: {enabled: true}});
db.createCollection("compressed", {storageEngine: {wiredTiger: {configString: "block_compressor=zstd"}}});
db.createCollection("collated", {collation: {locale: "de", strength: 1}});
db.collated.insertMany([{_id: "ä", v: "ä"}, {_id: "B", v: "B"}]);
db.collated.createIndex({v: 1}, {collation: {locale: "simple"}});

db.createCollection("weather", {timeseries: {timeField: "at", metaField: "sensor", granularity: "minutes"}, expireAfterSeconds: 1500000000});
db.weather.insertMany(Array.from({length: 200}, (_, n) => ({at: new Date(1.7e12 + n * 6e5), sensor: {id: n % 3}, value: n})));
db.weather.createIndex({"sensor.id": 1, value: -1});
db.createCollection("history", {timeseries: {timeField: "at", bucketMaxSpanSeconds: 300, bucketRoundingSeconds: 300}});
db.history.insertMany([{at: new Date("1900-01-01")}, {at: new Date("2100-01-01")}]);
db.createCollection("no_measurements", {timeseries: {timeField: "at"}});

// The first document is older than the validator, and violates it.
db.validated.insertOne({price: "free"});
db.runCommand({collMod: "validated", validator: {$jsonSchema: {required: ["price"], properties: {price: {bsonType: "int"}}}}});
db.validated.insertOne({price: Int32(1)});
db.createCollection("warned", {validator: {n: {$gt: Long("5")}}, validationLevel: "moderate", validationAction: "warn"});
db.warned.insertOne({n: 1});

db.createView("view", "many", [{$match: {n: {$lt: 5}}}]);
db.createView("a_view_of_a_view", "view", [{$lookup: {from: "many", localField: "n", foreignField: "n", as: "same"}}]);
db.createView("collated_view", "collated", [{$sort: {v: 1}}], {collation: {locale: "sv"}});
db.createView("weather_view", "weather", [{$match: {value: 1}}]);
db.many.aggregate([{$group: {_id: "all", total: {$sum: "$n"}}}, {$merge: "materialized"}]);

db.indexed.insertOne({a: 1, tags: [1, 2], title: "words", place: {type: "Point", coordinates: [1, 2]}, flat: [1, 2], at: new Date()});
for (const [key, options] of [
    [{a: 1}, {unique: true}],
    [new Map([["b", -1], ["1", 1]]), {name: "compound"}],
    [{tags: 1}, {}],
    [{title: "text", body: "text"}, {weights: {title: 5}, default_language: "german", language_override: "tongue"}],
    [{place: "2dsphere"}, {}],
    [{flat: "2d"}, {bits: 20, min: -10, max: 10}],
    [{"hashed.field": "hashed"}, {}],
    [{"$**": 1}, {wildcardProjection: {tags: 0}}],
    [{a: 1, "attributes.$**": 1}, {}],
    [{at: 1}, {expireAfterSeconds: 1500000000}],
    [{sparse: 1}, {sparse: true}],
    [{partial: 1}, {partialFilterExpression: {a: {$gt: 0}}}],
    [{hidden: 1}, {hidden: true}],
    [{title: 1}, {collation: {locale: "fr", numericOrdering: true}}],
]) {
    db.runCommand({createIndexes: "indexed", indexes: [{key, name: Object.keys(key).join() + Object.values(key).join(), ...options}]});
}

const file = ObjectId();
db.fs.files.insertOne({_id: file, length: Long("6"), chunkSize: 3, uploadDate: new Date(), filename: "file"});
db.fs.chunks.insertMany([0, 1].map(n => ({files_id: file, n, data: BinData(0, "AAH/")})));
db.fs.chunks.createIndex({files_id: 1, n: 1}, {unique: true});
db.fs.files.createIndex({filename: 1, uploadDate: 1});
db.system.js.insertOne({_id: "twice", value: Code("function (n) { return 2 * n; }")});
