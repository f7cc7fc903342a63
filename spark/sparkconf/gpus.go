package sparkconf

// DividedGPUsEnv is the entry in an application's environment from which workers learn that an executor of the default
// resource profile has several GPUs, and that each task takes whole ones but not all. The gateway adds it.
const DividedGPUsEnv = "HEARTH_DIVIDED_GPUS=true"
