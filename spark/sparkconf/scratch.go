package sparkconf

// Scratch is the property of --scratch. With true, a job's new directory is writable. With false, it is read-only.
const Scratch = "spark.hearth.scratch"
