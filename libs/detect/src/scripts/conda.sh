# Creates .conda from the file $1. Without conda, the exit status is $2. shell::one_line joins the lines.

if ! tool=$(command -v micromamba || command -v mamba || command -v conda); then
    echo "Cannot install $1: install micromamba on the nodes, or set a base_image that has conda, such as condaforge/miniforge3"
    exit "$2"
fi
rm -rf .conda
export CONDA_PKGS_DIRS="$CACHE_DIR/conda" MAMBA_ROOT_PREFIX="$CACHE_DIR/mamba" CONDA_ALWAYS_YES=true MAMBA_ALWAYS_YES=true
export CONDA_ALWAYS_COPY=true MAMBA_ALWAYS_COPY=true
"$tool" env create --quiet --prefix "$PWD/.conda" --file "$1"
